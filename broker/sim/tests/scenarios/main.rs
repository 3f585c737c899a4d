//! Simulated clusters, with a few seeds of each scenario.

mod backups;
mod cluster;
mod membership;
mod mutants;
mod regressions;
mod replicas;
mod restores;
