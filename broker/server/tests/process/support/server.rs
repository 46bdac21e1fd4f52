//! Runs `millrace server` as a child process, with its data in a directory owned by the test.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Maximum time to wait for the broker to start or exit.
const TIMEOUT: Duration = Duration::from_secs(60);

pub struct ServerProcess {
    child: Child,
    log: PathBuf,
    pub address: SocketAddr,
}

impl ServerProcess {
    /// Starts the broker and waits until it is serving. Its data and log file go in `directory`.
    pub fn start(directory: &Path, settings: &str) -> ServerProcess {
        Self::start_with_env(directory, settings, &[])
    }

    /// Like [`Self::start`], with additional environment variables.
    pub fn start_with_env(directory: &Path, settings: &str, env: &[(&str, &str)]) -> ServerProcess {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match Self::try_start(directory, settings, env, deadline) {
                Ok(server) => return server,
                // While the broker was down, an unrelated client connection may have briefly taken
                // its port.
                Err(log) if log.contains("in use") && Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(50));
                }
                Err(log) => panic!("broker failed to start: {log}"),
            }
        }
    }

    fn try_start(
        directory: &Path,
        settings: &str,
        env: &[(&str, &str)],
        deadline: Instant,
    ) -> Result<ServerProcess, String> {
        let mut server = Self::spawn_with_env(directory, settings, env);
        loop {
            let log = server.log();
            if log.contains("\"message\":\"serving\"") {
                server.address =
                    listen_address(&log).expect("the log contains the listener address");
                return Ok(server);
            }
            if server
                .child
                .try_wait()
                .expect("poll child process")
                .is_some()
            {
                return Err(server.log());
            }
            assert!(
                Instant::now() < deadline,
                "timed out after {TIMEOUT:?} waiting for the broker to start serving: {log}"
            );
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Starts the broker without waiting for it to be ready.
    pub fn spawn(directory: &Path, settings: &str) -> ServerProcess {
        Self::spawn_with_env(directory, settings, &[])
    }

    fn spawn_with_env(directory: &Path, settings: &str, env: &[(&str, &str)]) -> ServerProcess {
        let log_dirs = if settings.contains("log.dirs=") {
            String::new()
        } else {
            format!("log.dirs={}\n", directory.join("data").display())
        };
        let text = format!(
            "millrace.metrics.listener=
millrace.control.listener=
millrace.min.free.bytes=0
\
             {settings}{log_dirs}"
        );
        let settings = directory.join("server.properties");
        fs::write(&settings, text).expect("write settings file");
        let log = directory.join("server.log");
        let log_file = File::create(&log).expect("create log file");
        let mut program = Command::new(env!("CARGO_BIN_EXE_millrace"));
        for (name, _) in std::env::vars_os() {
            // The broker must not interpret test variables such as MILLRACE_SEED as settings.
            if name.as_encoded_bytes().starts_with(b"MILLRACE_") {
                program.env_remove(name);
            }
        }
        let child = program
            .envs(env.iter().copied())
            .arg("server")
            .arg(&settings)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log_file)
            .spawn()
            .expect("spawn millrace");
        ServerProcess {
            child,
            log,
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
        }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the broker's log output, one JSON object per line.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).expect("read log file")
    }

    pub fn signal(&self, signal: Signal) {
        let id = i32::try_from(self.id()).ok().and_then(Pid::from_raw);
        kill_process(id.expect("valid process ID"), signal).expect("send the signal");
    }

    /// Shuts the broker down with SIGTERM and returns its exit status.
    pub fn terminate(mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait().expect("poll child process") {
                return status;
            }
            assert!(
                Instant::now() < deadline,
                "timed out after {TIMEOUT:?} waiting for the broker to exit after SIGTERM: {}",
                self.log()
            );
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// Kills the broker with SIGKILL, so it cannot flush, close connections or notify its peers.
impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn listen_address(log: &str) -> Option<SocketAddr> {
    let line = log
        .lines()
        .find(|line| line.contains("\"message\":\"listening\""))?;
    let (_, rest) = line.split_once("\"address\":\"")?;
    rest.split('"').next()?.parse().ok()
}

/// Returns the peak resident memory of the process.
pub fn peak_memory_bytes(server: &ServerProcess) -> u64 {
    status_bytes(server, "VmHWM:")
}

/// Returns the peak resident memory without the pages of the executable.
pub fn peak_anonymous_bytes(server: &ServerProcess) -> u64 {
    peak_memory_bytes(server) - status_bytes(server, "RssFile:")
}

fn status_bytes(server: &ServerProcess, field: &str) -> u64 {
    let status = format!("/proc/{}/status", server.id());
    let status = std::fs::read_to_string(status).expect("read process status");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(field))
        .expect("the status has the field");
    let kib = line.trim().trim_end_matches(" kB").parse::<u64>();
    kib.expect("the field is a number") * 1024
}
