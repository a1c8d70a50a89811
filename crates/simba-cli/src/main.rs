//! The command `simba`.

fn main() -> std::process::ExitCode {
    simba_cli::main_with_version(simba_commit::version!())
}
