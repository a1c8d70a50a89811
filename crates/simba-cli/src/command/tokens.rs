//! `simba tokens`: raises fencing tokens after the store has lost data, and forgets those of names that are
//! used once.

use std::process::ExitCode;

use simba::{Inspector, LeaseName, backend::FailureKind};

use super::confirm::Confirm;
use crate::{
    args::{ForgetArgs, RaiseArgs, TokensCommand},
    duration::show,
    exit::{Exit, USAGE},
    log,
    output::{self, Format},
    runtime::block_on,
    settings::Settings,
    store,
};

pub(crate) fn tokens(
    settings: &Settings,
    what: &TokensCommand,
    no_input: bool,
    format: Format,
) -> Result<ExitCode, Exit> {
    match what {
        TokensCommand::Raise(args) => raise(settings, args, format),
        TokensCommand::Forget(args) => forget(settings, args, no_input, format),
    }
}

fn raise(
    settings: &Settings,
    RaiseArgs { name, above, family }: &RaiseArgs,
    format: Format,
) -> Result<ExitCode, Exit> {
    let inspector = store::inspector(settings)?;
    let counter =
        if *family { LeaseName::of_family(name.as_str()).map_err(simba::Error::from)? } else { name.clone() };

    let token = block_on(async {
        let token = inspector.raise_token(counter.as_str(), *above).await?;
        if !*family {
            warn_of_namesakes(&inspector, name.as_str()).await;
        }
        Ok(token)
    })?;

    if format == Format::Json {
        output::json(&serde_json::json!({ "v": 1, "name": name.as_str(), "token": token.to_string() }));
    }
    log::info(if *family {
        format!("every future owner of a key in {name} gets a token above {above}")
    } else {
        format!("{name} now has token {token}; every future owner gets a token above {above}")
    });
    Ok(ExitCode::SUCCESS)
}

/// The raise stands if this fails.
async fn warn_of_namesakes(inspector: &Inspector, name: &str) {
    if matches!(inspector.semaphore(name).await, Ok(Some(_))) {
        log::warn(format!(
            "the semaphore {name} keeps its tokens; raise those of each slot, such as {name}.s:0"
        ));
    }
    if inspector.families().await.is_ok_and(|all| all.iter().any(|family| family.name == name)) {
        log::warn(format!("the keyed locks of {name} keep their tokens; add --family to raise them"));
    }
}

fn forget(settings: &Settings, args: &ForgetArgs, no_input: bool, format: Format) -> Result<ExitCode, Exit> {
    let ForgetArgs { prefix, unused_for, yes } = args;
    let confirm = Confirm::required(*yes, no_input)?;
    let inspector = store::inspector(settings)?;

    let refused = |error: simba::Error| match &error {
        // A different `--unused-for` or URL would work, so this is a usage error.
        simba::Error::Store(failure)
            if failure.kind == FailureKind::Unsuitable && !failure.is_other_store() =>
        {
            Exit::new(USAGE, failure.message.clone())
        }
        _ => Exit::from(error),
    };

    let forgotten = block_on(async {
        if !confirm.yes {
            let found = inspector.forgettable_tokens(prefix, *unused_for).await.map_err(refused)?;
            if found.names == 0 {
                return Ok(found);
            }
            confirm.ask(&format!(
                "delete the stored tokens of {} names that have been unused for {}? Every process on this store must have tokens=clock in \
                 its URL, or tokens will go backwards.",
                found.names,
                show(*unused_for)
            ))?;
        }
        inspector.forget_tokens(prefix, *unused_for).await.map_err(refused)
    })?;

    if format == Format::Json {
        output::json(&serde_json::json!({ "v": 1, "names": forgotten.names, "undated": forgotten.undated }));
    }

    let undated = match forgotten.undated {
        0 => String::new(),
        some => format!(
            "; kept {some} whose tokens were issued with tokens=counter and have no timestamp, until `simba tokens raise` gives them a newer one"
        ),
    };
    log::info(format!("deleted the tokens of {} names{undated}", forgotten.names));
    Ok(ExitCode::SUCCESS)
}
