//! `holdfast-e2e demo` and `holdfast-e2e cases`. Both use the API server of `KUBECONFIG`. The Makefile sets that to the
//! project's own local cluster, unless another one is given.

mod brokers;
mod cases;
mod clock;
mod demo;
mod failover;
mod install;
mod neighbour;
mod plugin;
mod port_forward;
mod prometheus;
mod prometheus_operator;
mod s3;

use clap::{Parser, Subcommand};
use holdfast_e2e::{kubernetes, ledger, pika, producers_and_consumers, report};

use crate::cases::{CASES, named, run_cases};
use crate::demo::{api_server_answers, run_demo};
use crate::install::{Images, Previous};

#[derive(Parser)]
#[command(about = "The demo and the end-to-end cases of Holdfast")]
struct Arguments {
    /// Image of the operator; default: the chart's.
    #[arg(long, global = true)]
    operator_image: Option<String>,
    /// Image of the broker; default: the chart's.
    #[arg(long, global = true)]
    broker_image: Option<String>,
    #[command(subcommand)]
    command: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Install, publish, kill leaders and print the ledger. The cluster keeps running.
    Demo {
        /// The Kubernetes cluster is also used by others: do not touch its processes and nodes.
        #[arg(long)]
        existing: bool,
    },
    /// Run the end-to-end cases.
    Cases {
        /// Cases to run; default: all except those that run only by name.
        names: Vec<String>,
        /// How often `leader-kill` kills a leader.
        #[arg(long, default_value_t = 20)]
        strikes: u32,
        /// The chart of another commit, for `operator-upgrade`.
        #[arg(long, requires_all = ["previous_operator_image", "previous_broker_image"])]
        previous_chart: Option<String>,
        /// The image of that commit's operator.
        #[arg(long)]
        previous_operator_image: Option<String>,
        /// The image of that commit's broker.
        #[arg(long)]
        previous_broker_image: Option<String>,
    },
    /// List the end-to-end cases.
    List {
        /// Names of the cases to list; default: all. Unknown names are an error.
        names: Vec<String>,
    },
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    match carry_out(Arguments::parse()).await {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("failed: {error:#}");
            std::process::ExitCode::FAILURE
        }
    }
}

async fn carry_out(arguments: Arguments) -> anyhow::Result<()> {
    let images = Images { operator: arguments.operator_image, broker: arguments.broker_image };
    if let Action::List { names } = &arguments.command {
        let listed = if names.is_empty() { CASES.iter().collect() } else { named(names)? };
        for case in listed {
            let when = if case.by_name_only { " (only by name)" } else { "" };
            println!("{:16} {}{when}", case.name, case.shows);
        }
        return Ok(());
    }
    anyhow::ensure!(
        api_server_answers().await,
        "the API server does not respond: start the local cluster with `make cluster-up` and use `make demo` or `make e2e`, which enter its network"
    );
    match arguments.command {
        Action::Demo { existing } => run_demo(&images, existing).await,
        Action::Cases {
            names,
            strikes: fault_count,
            previous_chart,
            previous_operator_image: operator,
            previous_broker_image: broker,
        } => {
            let previous = previous_chart.map(|chart| Previous { chart, images: Images { operator, broker } });
            run_cases(&images, previous, &names, fault_count).await
        }
        Action::List { .. } => Ok(()),
    }
}
