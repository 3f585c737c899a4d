mod names;
mod scopes;
mod tokens;
