//! `simba fence-test -- ADAPTER`: tests whether a resource refuses the writes of an old owner.
//!
//! The adapter is a program of the user. `ADAPTER write TOKEN VALUE` exits with 0 if the resource accepted
//! the write, and with 10 if it refused it. `ADAPTER read` prints the current value, or nothing before the
//! first write. `SIMBA_FENCE_RESOURCE` names the resource, another one for each rule. With `--admit`,
//! `ADAPTER admit TOKEN` records a token alone, and exits as a write does.

use std::{
    ffi::OsString,
    process::{Command, ExitCode, Stdio},
    sync::atomic::{AtomicU32, Ordering},
};

use serde_json::{Value, json};
use simba::FencingToken;
use simba_tck::{
    Judged,
    fencing::{FencedResource, Written, judge_each},
};

use crate::{
    args::FenceTestArgs,
    exit::{Exit, USAGE, unstarted},
    output::{self, Format},
};

/// The adapter's exit code for a refused write.
const REFUSED: i32 = 10;

/// One resource behind the adapter.
struct Adapter {
    command: Vec<OsString>,
    resource: String,
    can_admit: bool,
}

impl Adapter {
    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.command[0]);
        command
            .args(&self.command[1..])
            .args(args)
            .env("SIMBA_FENCE_RESOURCE", &self.resource)
            .stdin(Stdio::null());
        command
    }

    fn call(&self, args: &[&str]) -> Result<(i32, String), String> {
        let output =
            self.command(args).output().map_err(|error| format!("cannot start the adapter: {error}"))?;
        let text = String::from_utf8_lossy(&output.stdout).trim_end_matches('\n').to_owned();
        let code = output
            .status
            .code()
            .ok_or_else(|| format!("the adapter was killed by a signal during `{}`", args.join(" ")))?;
        if code != 0 && code != REFUSED {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(format!(
                "the adapter exited with code {code} during `{}`: {}",
                args.join(" "),
                said.trim()
            ));
        }
        Ok((code, text))
    }
}

impl FencedResource for Adapter {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        let (code, _) = self.call(&["write", &token.to_string(), value])?;
        Ok(if code == REFUSED { Written::Refused } else { Written::Accepted })
    }

    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        if !self.can_admit {
            return Ok(None);
        }

        let (code, _) = self.call(&["admit", &token.to_string()])?;
        Ok(Some(if code == REFUSED { Written::Refused } else { Written::Accepted }))
    }

    fn read(&self) -> Result<Option<String>, String> {
        let (_, value) = self.call(&["read"])?;
        Ok(Some(value).filter(|value| !value.is_empty()))
    }
}

fn rule_json(Judged { name, verdict, .. }: &Judged) -> Value {
    json!({ "rule": name, "kept": verdict.is_ok(), "why": verdict.as_ref().err() })
}

pub(crate) fn fence_test(args: &FenceTestArgs, format: Format) -> Result<ExitCode, Exit> {
    if args.adapter.is_empty() {
        let text = "no adapter specified; put it after --, as in: simba fence-test -- ./adapter";
        return Err(Exit::new(USAGE, text));
    }

    let first = Adapter {
        command: args.adapter.clone(),
        can_admit: args.admit,
        resource: format!("fence-test-{}", std::process::id()),
    };
    // An adapter that cannot start breaks no rule.
    if let Err(error) = first.command(&["read"]).stdout(Stdio::null()).stderr(Stdio::null()).status() {
        let text = format!("cannot start the adapter {:?}: {error}; nothing was tested", args.adapter[0]);
        return Err(Exit::new(unstarted(error.kind()), text));
    }

    let count = AtomicU32::new(0);
    let judged = judge_each(|| {
        let number = count.fetch_add(1, Ordering::Relaxed);
        let resource = format!("fence-test-{}-{number}", std::process::id());
        Box::new(Adapter { command: args.adapter.clone(), can_admit: args.admit, resource })
    });

    let kept = match format {
        Format::Json => {
            let judged: Vec<Judged> = judged.collect();
            let rules: Vec<_> = judged.iter().map(rule_json).collect();
            let kept = judged.iter().all(|rule| rule.verdict.is_ok());
            output::json(&json!({ "v": 1, "kept": kept, "rules": rules }));
            kept
        }
        // Print each result at once, because the whole test starts the adapter thousands of times.
        Format::Text => judged.fold(true, |kept, rule| {
            let name = rule.name.replace('_', " ");
            match &rule.verdict {
                Ok(()) => output::line(format!("ok      {name}")),
                Err(why) => output::line(format!("BROKEN  {name}: {why}")),
            };
            kept && rule.verdict.is_ok()
        }),
    };

    Ok(ExitCode::from(u8::from(!kept)))
}
