//! Stand-ins for `zookeeper-server-start` and `zookeeper-server-stop`, so that ZooKeeper-era
//! tutorials still work.

use crate::Output;
use crate::failure::Failure;
use millrace_process::Shutdown;

/// Explains that ZooKeeper is not needed, then blocks like a real server would, unless `-daemon` is
/// given.
pub async fn start(args: &[String], out: &mut Output) -> Result<(), Failure> {
    if args.is_empty() {
        return Err(Failure::on_stderr(
            "usage: zookeeper-server-start.sh [-daemon] <properties file>",
        ));
    }
    writeln!(
        out,
        "Millrace does not need ZooKeeper. Run bin/kafka-server-start.sh config/server.properties \
         in another terminal."
    )?;
    if args.first().is_some_and(|arg| arg == "-daemon") {
        return Ok(());
    }
    writeln!(out, "Press Ctrl-C to exit.")?;
    out.flush()?;
    Shutdown::listen()?.requested().await;
    Ok(())
}

pub async fn stop(_args: &[String], _out: &mut Output) -> Result<(), Failure> {
    Err(Failure::on_stderr(
        "nothing to stop: Millrace does not use ZooKeeper",
    ))
}
