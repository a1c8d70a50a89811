//! Guesses what a shell command is about: a name for it, and whether it maintains its own host.

/// Commands that only prepare the real one.
const PREPARING: &str =
    "cd test [ [[ command which type . source export set umask ulimit sleep mkdir for fi done exit";

/// Words that precede the real program.
const WRAPPERS: &str = "if then else do exec env nice ionice nohup time timeout flock run-one chronic cronic sudo \
                        solo solo.pl lockf setlock lckdo with-lock-ex lockrun \
                        sh bash dash zsh python php perl ruby node java bundle";

/// Programs that maintain the host on which they run.
const PER_HOST: &str = "run-parts anacron logrotate logcheck tmpwatch tmpreaper updatedb fstrim ntpdate hwclock \
                        apt apt-get dnf yum unattended-upgrade freshclam sa1 sa2 debian-sa1 e2scrub_all \
                        e2scrub_all_cron checkarray raid-check sessionclean journalctl reboot shutdown";

/// Subcommands of the schedulers of Laravel, Magento and django-cron, and the script of Moodle's. Each call
/// starts the tasks that are due, and expects the next call while those still run.
const SCHEDULERS: [&str; 4] = ["schedule:run", "cron:run", "runcrons", "admin/cli/cron.php"];

/// Programs that start a process which outlives the command.
const DETACHING: &str = "setsid screen tmux daemon daemonize start-stop-daemon";

const MAX_NAME: usize = 40;

pub(super) fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

pub(super) fn file_name(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or(path)
}

/// The words of each simple command, from its real program on. Quoting is ignored.
fn calls(command: &str) -> impl Iterator<Item = Vec<&str>> {
    let precedes = |word: &&str| {
        let program = file_name(word).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        // An option, a duration, a variable or the lock file of a wrapper.
        word.starts_with(|c: char| c == '-' || c.is_ascii_digit())
            || ["=", ".lock", "/lock/", "/run/"].iter().any(|part| word.contains(part))
            || program.is_empty() && *word != "."
            || is_in(WRAPPERS, program)
    };
    let command = command.split(" #").next().unwrap_or(command);
    let calls = command.split([';', '&', '|']).map(move |call| {
        let words = call.split(['<', '>']).next().unwrap_or(call).split_whitespace();
        let bare = words.map(|word| word.trim_matches(['\'', '"', '(', ')', '{', '}', '!']));
        bare.skip_while(precedes).collect::<Vec<_>>()
    });
    calls.filter(|words| words.first().is_some_and(|program| !is_in(PREPARING, file_name(program))))
}

/// The program without its extension, and up to two subcommands: `manage-clearsessions`.
pub(super) fn name(command: &str) -> String {
    let words = calls(command).next().unwrap_or_else(|| vec![""]);
    let program = file_name(words[0]);
    let program = program.rsplit_once('.').map_or(program, |(stem, _)| stem);
    // The value of an option could be a password, so the name stops before the first one.
    let is_subcommand = |word: &&str| {
        !word.starts_with('-') && word.chars().all(|c| c.is_ascii_alphabetic() || "-_:".contains(c))
    };
    let words = [program].into_iter().chain(words[1..].iter().copied().take_while(is_subcommand).take(2));
    slug(&words.collect::<Vec<_>>().join(" "))
}

/// A valid name from the letters and digits of a text.
pub(super) fn slug(text: &str) -> String {
    let parts = text.split(|c: char| !c.is_ascii_alphanumeric());
    let mut name = parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("-").to_lowercase();
    name.truncate(MAX_NAME);
    if name.is_empty() { "job".to_owned() } else { name.trim_end_matches('-').to_owned() }
}

/// The program for which the command belongs on every host.
pub(super) fn per_host(command: &str) -> Option<&str> {
    let is_local = |path: &&str| ["/tmp", "/var/tmp", "/var/log"].iter().any(|top| path.starts_with(top));
    calls(command).enumerate().find_map(|(at, words)| match file_name(words[0]) {
        // After another program, it only cleans up what that one wrote.
        "find" => (at == 0 && words.get(1).is_some_and(is_local)).then_some("find"),
        "invoke-rc.d" => words.get(1).copied().filter(|service| is_in(PER_HOST, service)),
        program => is_in(PER_HOST, program).then_some(program),
    })
}

/// The scheduler that the command calls.
pub(super) fn scheduler(command: &str) -> Option<&'static str> {
    SCHEDULERS.into_iter().find(|scheduler| command.contains(scheduler))
}

pub(super) fn starts_background_work(command: &str) -> bool {
    command.trim_end_matches([' ', '\t', ')', '}', '"', '\'']).ends_with('&')
}

pub(super) fn starts_daemon(command: &str) -> bool {
    calls(command).any(|words| is_in(DETACHING, file_name(words[0])))
}

pub(super) fn calls_simba(command: &str) -> bool {
    calls(command).any(|words| file_name(words[0]) == "simba")
}

/// Whether commands often begin with this word.
pub(super) fn is_common(word: &str) -> bool {
    is_in(PREPARING, word) || is_in(WRAPPERS, word) || is_in("case while until", word)
}
