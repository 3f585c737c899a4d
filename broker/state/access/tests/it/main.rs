mod gate;
mod names;
mod scopes;
mod tokens;
