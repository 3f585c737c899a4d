//! A value that proves that an operation has passed authorization. The code that performs the operation requires one.

use super::{Operation, Resource};

/// The proof that an operation on a resource was admitted.
#[derive(Clone, Copy, Debug)]
pub struct Permit<'r> {
    pub(super) operation: Operation,
    pub(super) resource: Resource<'r>,
}

impl<'r> Permit<'r> {
    /// The name of the resource, for the code that carries out `operation`.
    #[inline]
    pub fn name_for(self, operation: Operation) -> &'r str {
        assert_eq!(self.operation, operation, "a permit is used for its own operation");
        self.resource.name()
    }

    /// Attaches the permit to what the resource's name stands for.
    #[inline]
    pub fn covering<T>(self, what: T) -> Permitted<T> {
        Permitted { operation: self.operation, what }
    }
}

/// Something that was found or planned with a [`Permit`], such as a partition's stream or a command.
#[derive(Clone, Copy, Debug)]
pub struct Permitted<T> {
    operation: Operation,
    what: T,
}

impl<T> Permitted<T> {
    /// For the code that carries out `operation`.
    #[inline]
    pub fn for_operation(self, operation: Operation) -> T {
        assert_eq!(self.operation, operation, "a permit is used for its own operation");
        self.what
    }

    /// For code that carries out any operation, such as that which proposes a command.
    pub fn into_inner(self) -> T {
        self.what
    }

    /// Takes the permit along to the next step of the same operation.
    ///
    /// # Errors
    /// Those of `step`.
    #[inline]
    pub fn and_then<U, E>(self, step: impl FnOnce(T) -> Result<U, E>) -> Result<Permitted<U>, E> {
        Ok(Permitted { operation: self.operation, what: step(self.what)? })
    }
}
