"""A folder of cases for each protocol. They are below this package so that `stomp` does not hide the client library of that name."""
