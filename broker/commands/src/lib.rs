//! The commands of `holdfast-broker` besides `run`: tools for the data directories of stopped members and for backups,
//! `rabbitmqctl` and its relatives, `pre-stop`, `dev` and `single`. They reach a running member only through its HTTP
//! APIs.

pub mod backup;
pub mod dev;
pub mod journal;
pub mod pre_stop;
pub mod rabbitmqctl;
pub mod recovery;
pub mod single;
