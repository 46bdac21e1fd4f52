//! A real broker and a real gateway in this process, for the targets that fuzz request handlers.
//!
//! The servers keep their state from one input to the next, so reproducing a failure may need the
//! earlier inputs too. The caller is a tenant: it may use all topics, groups and transactional IDs,
//! but may only describe the cluster. An administrator would soon lock the fuzzer out with a quota.

use millrace_client::address::Address;
use millrace_client::admin::{
    AclBinding, AclEntry, AclOperation, AclPermission, AclResourceType, NewTopic, PatternType,
    ResourcePattern,
};
use millrace_client::properties::Properties;
use millrace_client::{Client, ClientConfig};
use millrace_server::test_util::{BackgroundBroker, ports};
use millrace_wire::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{AlterConfigsRequest, MetadataRequest};
use std::cell::RefCell;
use std::mem::ManuallyDrop;
use std::net::TcpStream;
use std::time::Duration;
use tokio::runtime::Runtime;

/// The name of a topic that always exists. Ordinary requests use it for every other name too.
pub(crate) const TARGET: &str = "target";

pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);

const SETTINGS: [&str; 12] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
    "auto.create.topics.enable=false",
    "group.initial.rebalance.delay.ms=0",
    "group.min.session.timeout.ms=1",
    "offsets.topic.num.partitions=1",
    "offsets.topic.replication.factor=1",
    "transaction.state.log.num.partitions=1",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    // Creating thousands of partitions is legitimate, and costs more than an input's allowance.
    "millrace.max.replicas.per.broker=64",
    "millrace.memory.bytes=134217728",
];

thread_local! {
    /// A runtime cannot be stopped from a thread-local destructor, so only [`stop`] drops this.
    static SERVERS: ManuallyDrop<RefCell<Option<Servers>>> = const { ManuallyDrop::new(RefCell::new(None)) };
}

/// Calls `action` with this thread's servers, and starts the broker on first use.
pub(crate) fn with<T>(action: impl FnOnce(&mut Servers) -> T) -> T {
    SERVERS.with(|servers| action(servers.borrow_mut().get_or_insert_with(Servers::start)))
}

/// Stops this thread's servers, if it has any, and deletes their data.
pub fn stop() {
    SERVERS.with(|servers| drop(servers.take()));
}

pub(crate) fn connect(address: &str) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

pub(crate) struct Servers {
    client: Client,
    /// Runs the client and the gateway.
    runtime: Runtime,
    pub broker: BackgroundBroker,
    pub gateway: Option<crate::gateway_request::Gateway>,
    pub cluster_id: String,
    pub topic_id: u128,
}

impl Servers {
    fn start() -> Servers {
        let broker = BackgroundBroker::start_with(&SETTINGS.map(str::to_owned));
        let runtime = Runtime::new().expect("a runtime");
        let client = runtime
            .block_on(prepare(&broker.bootstrap))
            .expect("prepare the broker");
        let request = MetadataRequest::default().with_topics(None);
        let metadata = runtime
            .block_on(send(&client, &request))
            .expect("the metadata");
        let mut topics = metadata.topics.iter();
        Servers {
            topic_id: topics
                .find(|topic| !topic.is_internal)
                .expect("the target topic")
                .topic_id
                .as_u128(),
            cluster_id: metadata.cluster_id.unwrap_or_default().to_string(),
            gateway: None,
            client,
            runtime,
            broker,
        }
    }

    pub fn call<R: Request>(&self, request: &R) -> R::Response {
        self.runtime
            .block_on(send(&self.client, request))
            .expect("the broker responds")
    }

    /// Starts a gateway, and returns the address at which it will listen.
    pub fn spawn_gateway(&self) -> String {
        let address = format!("127.0.0.1:{}", ports::free_port());
        let mut settings = Properties::default();
        settings.set("bootstrap.servers", &self.broker.bootstrap);
        settings.set("listeners", format!("http://{address}"));
        settings.set("schema.registry.listeners", "http://127.0.0.1:0");
        settings.set("consumer.instances.max", "32");
        settings.set("consumer.instance.timeout.ms", "10000");
        // The cost of a search grows with the topic, and not with the request.
        settings.set("scan.max.bytes", "65536");
        self.runtime.spawn(async move {
            let config = millrace_gateway::config::Config::new(&settings).expect("valid settings");
            millrace_gateway::run(config, Default::default())
                .await
                .expect("the gateway runs");
        });
        address
    }
}

async fn send<R: Request>(
    client: &Client,
    request: &R,
) -> Result<R::Response, millrace_client::Error> {
    client.any_broker().await?.send(request).await
}

/// Creates the target topic and a subscription to all client metrics, and then the tenant's ACLs.
async fn prepare(bootstrap: &str) -> Result<Client, millrace_client::Error> {
    const CLIENT_METRICS: i8 = 16;
    let client = Client::new(ClientConfig::new(
        Address::parse_list(bootstrap).expect("an address"),
    ));
    let topic = NewTopic {
        name: TARGET.to_owned(),
        ..NewTopic::default()
    };
    client.create_topics(&[topic], false).await?.remove(0)?;

    let all_metrics = AlterableConfig::default()
        .with_name("metrics".into())
        .with_value(Some("*".into()));
    let subscription = AlterConfigsResource::default()
        .with_resource_type(CLIENT_METRICS)
        .with_resource_name(TARGET.into())
        .with_configs(vec![all_metrics]);
    let request = AlterConfigsRequest::default().with_resources(vec![subscription]);
    assert_eq!(send(&client, &request).await?.responses[0].error_code, 0);

    use {AclOperation::*, AclPermission::*, AclResourceType::*};
    let acls = [
        (Topic, TARGET, All, Allow),
        (Topic, TARGET, Delete, Deny),
        (Cluster, "kafka-cluster", Describe, Allow),
    ];
    let acls = acls.map(|(resource_type, name, operation, permission)| AclBinding {
        pattern: ResourcePattern {
            resource_type,
            name: name.to_owned(),
            pattern_type: PatternType::Literal,
        },
        entry: AclEntry {
            principal: "User:ANONYMOUS".to_owned(),
            host: "*".to_owned(),
            operation,
            permission,
        },
    });
    client.create_acls(&acls).await?;
    Ok(client)
}
