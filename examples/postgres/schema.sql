CREATE TABLE accounts (
    name  text PRIMARY KEY,
    cents bigint NOT NULL
);

CREATE TABLE deposits (
    id           bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    operation_id text NOT NULL UNIQUE,
    account      text NOT NULL REFERENCES accounts,
    cents        bigint NOT NULL
);

INSERT INTO accounts VALUES ('alice', 0);
