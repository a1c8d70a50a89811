//! A tier that is ready to run: its servers are installed, and its programs are built.

use std::{collections::BTreeSet, env, mem, path::Path, thread};

use crate::{
    install::{self, Skips},
    python,
    steps::Report,
    suites::{self, Program},
    tests,
    tiers::{FULL_BUILD, Group, Tier},
    toolchain,
};

/// Builds a tier with the lints, and runs its tests.
pub(crate) fn test(report: &mut Report, root: &Path, tier: Tier) {
    let built = Built::new(report, root, tier);
    built.lint_python(report);
    built.test(report, &mut BTreeSet::new());
}

pub(crate) struct Built {
    tier: Tier,
    /// Empty if the build has failed.
    programs: Vec<Program>,
    skips: Skips,
}

impl Built {
    /// Builds the tests with the lints.
    pub(crate) fn new(report: &mut Report, root: &Path, tier: Tier) -> Self {
        // The installation waits for the network and the disk, the build for the processor.
        let installation = thread::spawn(move || install::install(tier));

        let mut programs = Vec::new();
        report.check(&format!("{}: lints and build", tier.name()), || {
            let build = |args: Vec<&str>| suites::build(root, &args, |cargo| tier.compile(cargo));
            match tier.builds().into_iter().map(build).collect::<Result<Vec<_>, _>>() {
                Ok(built) => {
                    programs = built.concat();
                    Vec::new()
                }
                Err(fault) => vec![fault],
            }
        });

        let mut skips = Skips::default();
        report.check(&format!("{}: servers", tier.name()), || {
            skips = installation.join().expect("the installation does not panic");

            // Somebody who asks for one store must not get a pass without it.
            let may_skip =
                env::var_os("CI").is_none() && !toolchain::is_strict() && !matches!(tier, Tier::Part(_));
            if may_skip { Vec::new() } else { mem::take(&mut skips.reasons) }
        });

        let built = Self { tier, programs, skips };
        if built.has_python() {
            python::install_wheels(report, FULL_BUILD);
        }
        built
    }

    pub(crate) fn lint_python(&self, report: &mut Report) {
        let is_other_group = matches!(self.tier, Tier::Thorough(group) if group != Group::Python);
        if self.has_python() && !is_other_group {
            python::lint(report);
        }
    }

    /// Runs the tests that are not `done`, and adds them to it.
    pub(crate) fn test(&self, report: &mut Report, done: &mut BTreeSet<String>) {
        tests::run(report, &self.programs, self.tier, &self.skips, done);
        self.skips.reasons.iter().for_each(|reason| report.leave_out(reason.clone()));
    }

    fn has_python(&self) -> bool {
        self.tier.covers("python")
            && !self.skips.words.contains(&"simba-python:")
            && !self.programs.is_empty()
    }
}
