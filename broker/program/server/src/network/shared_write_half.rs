//! Lets the broker's main event loop (the core thread) write directly to a socket, by sharing the socket's write half
//! with the connection's Tokio task.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes};
use tokio::io::AsyncWrite;

type Socket = Pin<Box<dyn AsyncWrite + Send>>;

/// The task's end. The socket is closed when this is dropped.
pub struct SharedSocket(Arc<Mutex<Socket>>);

/// The core's end.
pub struct DirectWriter {
    socket: Weak<Mutex<Socket>>,
    /// A socket wakes only the last one who waited for it. The core therefore writes in the name of the task.
    task: Waker,
}

impl SharedSocket {
    pub async fn new(socket: impl AsyncWrite + Send + 'static) -> (Self, DirectWriter) {
        let task = std::future::poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        let shared = Self(Arc::new(Mutex::new(Box::pin(socket))));
        let socket = Arc::downgrade(&shared.0);
        (shared, DirectWriter { socket, task })
    }

    fn lock(&self) -> MutexGuard<'_, Socket> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DirectWriter {
    /// Writes without waiting, and removes what the socket has taken from `bytes`. Returns true if all has left.
    /// Otherwise the task must write the rest and flush, and will meet any error itself.
    pub fn write(&self, bytes: &mut Bytes) -> bool {
        let Some(socket) = self.socket.upgrade() else { return false };
        let Ok(mut socket) = socket.try_lock() else { return false };
        let context = &mut Context::from_waker(&self.task);
        if let Poll::Ready(Ok(taken)) = socket.as_mut().poll_write(context, bytes) {
            bytes.advance(taken);
        }
        bytes.is_empty() && matches!(socket.as_mut().poll_flush(context), Poll::Ready(Ok(())))
    }
}

impl AsyncWrite for SharedSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.lock().as_mut().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.lock().as_mut().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.lock().as_mut().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.lock().as_mut().poll_shutdown(context)
    }
}
