//! `imgcalc`: the command line and the coordinator. It runs without libtorch.

fn main() -> std::process::ExitCode {
    imgcalc_cli::main()
}
