# The defaults: one server.
