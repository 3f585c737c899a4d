//! The option `--offset-gap`, which all commands for restores, failovers and forced recoveries share.

use clap::Args;
use holdfast_admin::OffsetGap;

use crate::printing::note;

#[derive(Clone, Copy, Debug, Args)]
pub struct OffsetGapArgs {
    /// Skip exactly this many offsets before the next record of each stream and topic; 0 leaves no gap. Running readers
    /// and external checkpoints must then be reset. Default: skip all offsets that may have been used.
    #[arg(long, value_name = "NUMBER")]
    offset_gap: Option<OffsetGap>,
}

impl OffsetGapArgs {
    pub fn chosen(self) -> Option<OffsetGap> {
        self.offset_gap
    }

    /// The chosen gap. Prints its warning.
    pub fn with_warning(self) -> Option<OffsetGap> {
        self.offset_gap.inspect(|gap| note!("warning: {}", gap.warning()))
    }
}
