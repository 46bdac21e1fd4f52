//! Log directory failures at runtime. If a directory with only partitions fails, those partitions
//! go offline. If the metadata directory fails, the broker shuts down.
//!
//! The test makes writes fail by lowering the running process's RLIMIT_FSIZE to zero.

use crate::support::wait;

use millrace_wire::frame::decode_response_header;
use millrace_wire::messages::create_topics_request::CreatableTopic;
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{
    CreateTopicsRequest, MetadataRequest, ProduceRequest, StrBytes, TopicName,
};
use millrace_wire::{
    ApiKey, BatchBuilder, BatchSettings, ErrorCode, decode_response, encode_request,
};
use parking_lot::Mutex;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;
use wait::wait_until;

/// A broker process and its captured log.
struct Broker {
    child: Child,
    log: Arc<Mutex<Vec<String>>>,
}

impl Broker {
    fn start(settings: &Path) -> Broker {
        // Ignore SIGXFSZ, which a write beyond the limit raises and which would kill the process.
        let mut child = Command::new("sh")
            .args(["-c", r#"trap '' XFSZ; exec "$0" server "$1""#])
            .arg(env!("CARGO_BIN_EXE_millrace"))
            .arg(settings)
            .stderr(Stdio::piped())
            .spawn()
            .expect("the broker starts");
        let stderr = BufReader::new(child.stderr.take().expect("stderr is piped"));
        let log = Arc::new(Mutex::new(Vec::new()));
        let lines = log.clone();
        std::thread::spawn(move || {
            for line in stderr.lines().map_while(Result::ok) {
                lines.lock().push(line);
            }
        });
        Broker { child, log }
    }

    fn lines_with(&self, text: &str) -> Vec<String> {
        let lines = self.log.lock();
        let found = lines.iter().filter(|line| line.contains(text));
        found.cloned().collect()
    }

    fn connect(&self) -> Client {
        wait_until("the broker to serve", || {
            !self.lines_with("\"serving\"").is_empty()
        });
        let line = self.lines_with("\"listening\"").remove(0);
        let (_, rest) = line
            .split_once(r#""address":""#)
            .expect("the log contains the listener address");
        let (address, _) = rest.split_once('"').expect("the address is quoted");
        let stream = TcpStream::connect(address).expect("connect to broker");
        stream
            .set_read_timeout(Some(Duration::from_secs(30)))
            .expect("set read timeout");
        Client { stream }
    }

    /// Makes every subsequent file write by the broker fail.
    fn forbid_writes(&self) {
        let maximum = getrlimit(Resource::Fsize).maximum;
        let limit = Rlimit {
            current: Some(0),
            maximum,
        };
        let pid = Pid::from_child(&self.child);
        prlimit(Some(pid), Resource::Fsize, limit).expect("lower RLIMIT_FSIZE");
    }

    fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("poll child process").is_none()
    }

    fn wait_for_exit(&mut self) -> ExitStatus {
        wait_until("the broker to exit", || !self.is_running());
        self.child.wait().expect("wait for child process")
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

struct Client {
    stream: TcpStream,
}

impl Client {
    fn send<R: Request>(&mut self, version: i16, request: &R) {
        let frame = encode_request(1, Some("test"), version, request).expect("encode request");
        self.stream.write_all(&frame).expect("write request");
    }

    fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, request);
        let mut length = [0; 4];
        self.stream
            .read_exact(&mut length)
            .expect("read response length");
        let length =
            usize::try_from(i32::from_be_bytes(length)).expect("non-negative frame length");
        let mut frame = vec![0; length];
        self.stream.read_exact(&mut frame).expect("read response");
        let mut frame = bytes::Bytes::from(frame);
        let api = ApiKey::try_from(R::KEY).expect("known API key");
        decode_response_header(&mut frame, api, version).expect("decode response header");
        decode_response::<R>(&mut frame, version).expect("decode response")
    }

    fn has_leader(&mut self, topic: &str) -> bool {
        let mut requested = MetadataRequestTopic::default();
        requested.name = Some(name(topic));
        let request = MetadataRequest::default().with_topics(Some(vec![requested]));
        let topic = self.call(12, &request).topics.remove(0);
        topic
            .partitions
            .iter()
            .all(|partition| partition.error_code == 0)
    }

    fn produce(&mut self, topic: &str) -> ErrorCode {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        builder.push(1_700_000_000_000, None, Some(b"value"));
        let batch = builder.build().expect("a valid batch");
        let data = PartitionProduceData::default().with_records(Some(batch));
        let topic = TopicProduceData::default()
            .with_name(name(topic))
            .with_partition_data(vec![data]);
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic]);
        let mut response = self.call(9, &request);
        let partition = response.responses.remove(0).partition_responses.remove(0);
        ErrorCode::from(partition.error_code)
    }
}

fn name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

fn new_topic(topic: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(1)
        .with_replication_factor(1);
    CreateTopicsRequest::default().with_topics(vec![topic])
}

#[test]
fn broker_survives_directory_failure_unless_it_holds_metadata() {
    let dir = tempfile::tempdir().expect("create temporary directory");
    let directories = ["metadata", "partitions"].map(|name| dir.path().join(name));
    let [metadata, partitions] = directories
        .each_ref()
        .map(|path| path.display().to_string());
    let settings = dir.path().join("server.properties");
    let text = format!(
        "node.id=1\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs={metadata},{partitions}\n\
         millrace.metrics.listener=\nmillrace.control.listener=\nmillrace.min.free.bytes=0\n"
    );
    std::fs::write(&settings, text).expect("write settings file");
    let mut broker = Broker::start(&settings);
    let mut client = broker.connect();

    // The partition goes to the directory with the fewest raft groups. The metadata directory
    // already has one, so it is not chosen.
    let created = client.call(7, &new_topic("t")).topics.remove(0);
    assert_eq!(ErrorCode::from(created.error_code), ErrorCode::None);
    wait_until("a leader", || client.has_leader("t"));
    assert_eq!(client.produce("t"), ErrorCode::None);

    broker.forbid_writes();
    assert_eq!(client.produce("t"), ErrorCode::KafkaStorageError);
    let failure_message = "log directory failed";
    wait_until("the directory failure to be logged", || {
        !broker.lines_with(failure_message).is_empty()
    });
    assert!(broker.lines_with(failure_message)[0].contains(&partitions));
    wait_until("the partition to go offline", || !client.has_leader("t"));
    assert!(broker.is_running());

    client.send(7, &new_topic("u"));
    assert_eq!(broker.wait_for_exit().code(), Some(1));
    let find_errors = || broker.lines_with("cannot continue with the metadata");
    wait_until("the final log lines", || !find_errors().is_empty());
    let errors = find_errors();
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(errors[0].contains(&metadata), "{errors:?}");
    assert!(errors[0].contains("ERROR"), "{errors:?}");
}
