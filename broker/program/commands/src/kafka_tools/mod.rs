//! The commands of Kafka's tools that Compose files run inside the broker's container, mostly as health checks.

mod connection;

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{ArgGroup, Args, Parser};
use holdfast_kafka::Code;
use holdfast_kafka::messages::{CreateTopicsRequest, MetadataRequest, MetadataResponse, NewTopic};
use holdfast_kafka::supported_apis::{Request, Response};

use connection::{Connection, TIMEOUT, check, unexpected};

use crate::printing::{note, say};

#[derive(Parser)]
#[command(multicall = true)]
enum Tool {
    /// List, describe or create topics. For anything else, use the tool of Apache Kafka.
    #[command(name = "kafka-topics")]
    Topics(Topics),
    /// Print the versions of each request that the broker supports.
    #[command(name = "kafka-broker-api-versions")]
    ApiVersions(Server),
    /// Print the cluster's id.
    #[command(name = "kafka-cluster")]
    Cluster {
        #[arg(value_parser = ["cluster-id"])]
        action: String,
        #[command(flatten)]
        server: Server,
    },
}

#[derive(Args)]
struct Server {
    /// The listener to connect to.
    #[arg(long, short, value_name = "HOST:PORT")]
    bootstrap_server: String,
    /// A client's properties, for SASL PLAIN.
    #[arg(long, short, value_name = "FILE")]
    command_config: Option<PathBuf>,
}

#[derive(Args)]
#[command(group(ArgGroup::new("action").required(true)))]
struct Topics {
    #[command(flatten)]
    server: Server,
    /// Print the topics' names.
    #[arg(long, group = "action")]
    list: bool,
    /// Print their names and numbers of partitions.
    #[arg(long, group = "action")]
    describe: bool,
    /// Create a topic.
    #[arg(long, group = "action", requires = "topic")]
    create: bool,
    /// The name of one topic.
    #[arg(long)]
    topic: Option<String>,
    /// Succeed if the topic exists already.
    #[arg(long, requires = "create")]
    if_not_exists: bool,
    /// Default: that of the broker.
    #[arg(long, requires = "create")]
    partitions: Option<i32>,
    /// Default: that of the broker.
    #[arg(long, requires = "create")]
    replication_factor: Option<i16>,
    /// A setting of the new topic.
    #[arg(long, requires = "create", value_name = "KEY=VALUE", value_parser = setting)]
    config: Vec<(String, String)>,
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.into(), value.into())).ok_or("write KEY=VALUE")
}

/// Runs the tool by whose name, with or without `.sh`, this program was called. `None` if there is no such tool.
pub fn run(called: &Path) -> Option<ExitCode> {
    let name = called.file_stem()?.to_str().filter(|name| <Tool as clap::Subcommand>::has_subcommand(name))?;
    let tool = Tool::parse_from([OsString::from(name)].into_iter().chain(std::env::args_os().skip(1)));
    let (Tool::Topics(Topics { server, .. }) | Tool::ApiVersions(server) | Tool::Cluster { server, .. }) = &tool;
    let lines = Connection::open(&server.bootstrap_server).and_then(|mut connection| {
        server.command_config.iter().try_for_each(|file| connection.log_in(file))?;
        match &tool {
            Tool::Topics(topics) if topics.create => create(topics, &mut connection),
            Tool::Topics(topics) => list(topics, &mut connection),
            Tool::ApiVersions(_) => api_versions(&mut connection),
            Tool::Cluster { .. } => {
                Ok(vec![format!("Cluster ID: {}", metadata(&mut connection)?.cluster_id.unwrap_or_default())])
            }
        }
    });
    Some(match lines {
        Ok(lines) => {
            lines.iter().for_each(|line| say!("{line}"));
            ExitCode::SUCCESS
        }
        Err(error) => {
            note!("{name}: {}: {error}", server.bootstrap_server);
            ExitCode::FAILURE
        }
    })
}

fn metadata(connection: &mut Connection) -> io::Result<MetadataResponse> {
    match connection.call(Request::Metadata(MetadataRequest::default()))? {
        Response::Metadata(response) => Ok(response),
        _ => Err(unexpected()),
    }
}

fn list(args: &Topics, connection: &mut Connection) -> io::Result<Vec<String>> {
    let mut topics = metadata(connection)?.topics;
    topics.retain(|it| args.topic.is_none() || it.name == args.topic);
    if let Some(name) = args.topic.as_ref().filter(|_| args.describe && topics.is_empty()) {
        return Err(io::Error::other(format!("there is no topic '{name}'")));
    }
    let lines = topics.into_iter().filter_map(|it| match args.describe {
        true => Some(format!("Topic: {}\tPartitionCount: {}", it.name?, it.partitions.len())),
        false => it.name,
    });
    Ok(lines.collect())
}

fn create(args: &Topics, connection: &mut Connection) -> io::Result<Vec<String>> {
    let topic = NewTopic {
        name: args.topic.clone().unwrap_or_default(),
        partitions: args.partitions.unwrap_or(-1),
        replicas: args.replication_factor.unwrap_or(-1),
        assignments: Vec::new(),
        configs: args.config.iter().cloned().map(|(key, value)| (key, Some(value))).collect(),
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT.as_millis() as i32, validate_only: false };
    let Response::CreateTopics(response) = connection.call(Request::CreateTopics(request))? else {
        return Err(unexpected());
    };
    let results = response.topics.into_iter().filter(|it| !args.if_not_exists || it.code != Code::TOPIC_ALREADY_EXISTS);
    results.map(|it| check(it.code, it.text).map(|()| format!("Created topic {}.", it.name))).collect()
}

fn api_versions(connection: &mut Connection) -> io::Result<Vec<String>> {
    let broker = metadata(connection)?.brokers.pop().ok_or_else(unexpected)?;
    let Response::ApiVersions(response) = connection.call(Request::ApiVersions(Default::default()))? else {
        return Err(unexpected());
    };
    let apis = response.apis.iter().map(|it| format!("\t{}: {} to {}", it.key, it.lowest, it.highest));
    Ok([format!("{}:{} (id: {})", broker.host, broker.port, broker.id)].into_iter().chain(apis).collect())
}
