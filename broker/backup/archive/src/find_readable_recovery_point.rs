//! Finds an earlier recovery point that is still readable when index pages of the backup archive are damaged, missing,
//! or encrypted with a lost key.

use crate::{Archive, Error, Head, PointRef, Target, object_names};

/// The usual time between two points.
const POINTS_APART_MS: u64 = 1000;

/// The newest head that was found to be readable.
#[derive(Clone, Debug)]
pub struct Salvaged {
    pub head: Head,
    /// Why the head of the newest page cannot be read; `None` if `head` is that one.
    pub damage: Option<Error>,
}

impl Salvaged {
    /// The head for a restore of `target`. Fails with the damage if the target may be in the pages after it.
    pub fn head_for(self, target: &Target) -> Result<Head, Error> {
        let has_target: bool = match target {
            Target::Backup(name) => self.head.backup(name).is_some(),
            _ => target.is_reached_at(self.head.newest),
        };
        self.damage.filter(|_| !has_target).map_or(Ok(self.head), Err)
    }
}

impl Target {
    /// Whether the points after `last` are of no use for this time or point.
    pub(crate) fn is_reached_at(&self, last: Option<PointRef>) -> bool {
        last.is_some_and(|last| match self {
            Target::Time(time_ms) => *time_ms < last.time_ms.saturating_add(POINTS_APART_MS),
            Target::Point(point) => *point <= last.point,
            Target::Latest | Target::Backup(_) => false,
        })
    }
}

impl Archive {
    /// As [`Archive::head`], but falls back on an earlier page. Fails if it finds none that can be read.
    pub fn salvage(&self) -> Result<Salvaged, Error> {
        let damage: Error = match self.head() {
            Ok(head) => return Ok(Salvaged { head, damage: None }),
            Err(error @ Error::Store(_)) => return Err(error),
            Err(error) => error,
        };
        let (mut head, newest) = (Head::default(), self.newest_page()?);
        while let Some(later) = self.any_readable(head.page, newest, |number| self.head_at(number))? {
            head = later;
        }
        if head.page == 0 { Err(damage) } else { Ok(Salvaged { head, damage: Some(damage) }) }
    }

    /// One step of a bisection: reads a page after `low` and up to `high`. It tries the middle, and then pages ever
    /// nearer to both ends, since thousands in a row may be unreadable. Fails only if the store does.
    pub(crate) fn any_readable<T>(
        &self,
        low: u64,
        high: u64,
        read: impl Fn(u64) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        if low >= high {
            return Ok(None);
        }
        let distances = std::iter::successors(Some((high - low) / 2), |it| (*it > 0).then_some(it / 2));
        for number in distances.flat_map(|distance| [high - distance, low + 1 + distance]) {
            let mut outcome: Result<T, Error> = read(number);
            // Retention leaves long holes before the window, and between backups.
            if matches!(outcome, Err(Error::Missing { .. })) {
                let listed: Vec<String> =
                    self.store.list(object_names::PAGES, &object_names::after(object_names::PAGES, number), 1)?;
                let next =
                    listed.iter().filter_map(|name| object_names::number(name)).find(|it| (number..=high).contains(it));
                outcome = next.map_or(outcome, &read);
            }
            if matches!(outcome, Ok(_) | Err(Error::Store(_))) {
                return outcome.map(Some);
            }
        }
        Ok(None)
    }
}
