//! A type-erased reader of journal entries ([`EntryReader`]), so that its callers are compiled once rather than for
//! each file system implementation.

use bytes::Bytes;

use crate::reading::reader::{EntryReader, ReadError};
use crate::types::Location;

pub struct AnyReader(Box<dyn Reads>);

impl AnyReader {
    #[must_use]
    pub fn new(reader: impl EntryReader) -> Self {
        Self(Box::new(reader))
    }
}

type Payload = Result<Bytes, ReadError>;

/// The methods of [`EntryReader`] in a form that allows dynamic dispatch.
trait Reads: Send {
    fn clone_boxed(&self) -> Box<dyn Reads>;
    fn one(&self, location: Location) -> Payload;
    fn one_now(&self, location: Location) -> Option<Payload>;
    fn shared(&self, locations: &[Location]) -> Option<Vec<Bytes>>;
    fn each<'a>(&'a self, locations: &'a [Location]) -> Box<dyn Iterator<Item = Payload> + 'a>;
}

impl<R: EntryReader> Reads for R {
    fn clone_boxed(&self) -> Box<dyn Reads> {
        Box::new(self.clone())
    }

    fn one(&self, location: Location) -> Payload {
        self.read(location)
    }

    fn one_now(&self, location: Location) -> Option<Payload> {
        self.read_now(location)
    }

    fn shared(&self, locations: &[Location]) -> Option<Vec<Bytes>> {
        self.read_shared(locations)
    }

    fn each<'a>(&'a self, locations: &'a [Location]) -> Box<dyn Iterator<Item = Payload> + 'a> {
        Box::new(self.read_all(locations))
    }
}

impl Clone for AnyReader {
    fn clone(&self) -> Self {
        Self(self.0.clone_boxed())
    }
}

impl EntryReader for AnyReader {
    fn read(&self, location: Location) -> Payload {
        self.0.one(location)
    }

    fn read_now(&self, location: Location) -> Option<Payload> {
        self.0.one_now(location)
    }

    fn read_shared(&self, locations: &[Location]) -> Option<Vec<Bytes>> {
        self.0.shared(locations)
    }

    fn read_all<'a>(&'a self, locations: &'a [Location]) -> impl Iterator<Item = Payload> {
        self.0.each(locations)
    }
}
