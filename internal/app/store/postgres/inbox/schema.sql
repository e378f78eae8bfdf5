CREATE TABLE IF NOT EXISTS hapax_inbox_routes (
    route    bytea PRIMARY KEY,
    attended bigint NOT NULL DEFAULT 0,
    paused   boolean NOT NULL DEFAULT false,
    down     boolean NOT NULL DEFAULT false,
    next     bigint NOT NULL DEFAULT 0,
    workers  text NOT NULL DEFAULT '{}',
    CONSTRAINT hapax_version_2 CHECK (true)
);
CREATE TABLE IF NOT EXISTS hapax_inbox_counts (
    route  bytea,
    name   text,
    slot   integer,
    events bigint NOT NULL,
    PRIMARY KEY (route, name, slot)
);
CREATE TABLE IF NOT EXISTS hapax_inbox_events (
    id         bytea,
    route      bytea,
    state      text NOT NULL,
    received   bigint NOT NULL,
    line       bytea NOT NULL,
    place      bigint NOT NULL,
    queue      text NOT NULL,
    due        bigint NOT NULL,
    worker     text NOT NULL DEFAULT '',
    turn       bigint NOT NULL DEFAULT 0,
    progress   bytea NOT NULL DEFAULT '',
    type       bytea,
    sender_id  bytea,
    body_bytes bigint,
    request    bytea,
    PRIMARY KEY (id, route)
) WITH (autovacuum_vacuum_scale_factor = 0.01);
CREATE INDEX IF NOT EXISTS hapax_inbox_events_by_arrival ON hapax_inbox_events (state, route, received, id);
CREATE INDEX IF NOT EXISTS hapax_inbox_events_queued ON hapax_inbox_events (route, queue, due) WHERE due > 0;
CREATE INDEX IF NOT EXISTS hapax_inbox_events_in_line ON hapax_inbox_events (route, line, place) WHERE place > 0;
CREATE INDEX IF NOT EXISTS hapax_inbox_events_running ON hapax_inbox_events (route) WHERE worker <> '';
