// The differences between ioredis and node-redis, and between their clients for one server, Sentinel and a cluster.
// node-redis also has a pool.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { setImmediate } from 'node:timers/promises';
import type { Copies } from './copies.js';
import { slotOf } from './slots.js';

export type Bytes = string | Buffer;

/** A client, cluster or Sentinel of ioredis or node-redis, or a pool of node-redis. */
export interface RedisLike {
  sendCommand(...args: never[]): unknown;
}

interface SocketOptions {
  socket?: object;
}

interface RedisOptions {
  keyPrefix?: Bytes;
  db?: number;
  database?: number;
  sentinels?: object[];
  rootNodes?: object[];
  defaults?: SocketOptions;
  sentinelRootNodes?: object[];
  sentinelClientOptions?: SocketOptions;
  nodeClientOptions?: SocketOptions;
}

/** What this file uses of both libraries. Importing their types would make users install both. */
interface Redis {
  sendCommand(...args: unknown[]): Promise<unknown>;
  duplicate?: (...overrides: object[]) => Redis;
  on(event: 'error', listener: () => void): Redis;
  options?: RedisOptions;
  /** The nodes of each slot, in a cluster client. ioredis lists their addresses, the leader first. */
  slots?: (string[] | { master: { address: string } } | undefined)[];
  // ioredis
  callBuffer?: (...args: Bytes[]) => Promise<unknown>;
  status?: string;
  isCluster?: boolean;
  manuallyClosing?: boolean;
  condition?: { select?: number };
  prevCondition?: { select?: number };
  disconnect(reconnect: boolean): void;
  // node-redis
  _self?: { _keyPrefix?: Bytes; _options?: RedisOptions };
  getSlotMaster?: unknown;
  /** Of a cluster: the leaders that it has found. */
  masters?: unknown[];
  getMasterNode?: unknown;
  /** Of a pool: lends one of its clients. */
  execute?: (use: (member: Redis) => Promise<void>) => Promise<void>;
  isOpen?: boolean;
  isReady?: boolean;
  connect(): Promise<unknown>;
  destroy(): unknown;
}

/** A command of ioredis. */
interface Command {
  args: unknown[];
  getKeys(): Bytes[];
}

const asBuffers = { typeMapping: { ['$'.charCodeAt(0)]: Buffer } };

const reconnectMs = 500;

const ignore = () => undefined;

const databaseIn = (clientInfo: unknown): number => Number(/ db=(\d+)/.exec(String(clientInfo))?.[1]);

/** Whether the error is a reply of the server. In both libraries, only its text shows that. */
export const isErrorReply = (error: unknown): error is Error =>
  error instanceof Error && /^[A-Z]{3,} /.test(error.message);

/**
 * Throws unless the client is supported. Other clients have a `sendCommand` too, but it never answers, or damages the
 * bytes of a result.
 */
function checkSupported(redis: unknown): void {
  const has = (method: string) => typeof (redis as Record<string, unknown> | undefined)?.[method] === 'function';
  const refuse = (reason: string) => {
    throw new TypeError(`Hapax needs a client of ioredis 5 or 6, or of node-redis 6. ${reason}`);
  };
  if (typeof redis === 'string') refuse('For a URL, pass new Redis(url)');
  if (has('then')) refuse('This is a promise: await it');
  if (!has('sendCommand')) refuse('In tests, pass a MemoryStore of @hapaxkv/client/testing');
  if (has('exec') && !has('on')) refuse('This is a pipeline or a transaction: pass its client');
  if (has('multi') && !has('callBuffer') && !has('withTypeMapping'))
    refuse('This is node-redis 4 or older, or its legacy mode');
}

/** One client of either library. */
export class Library {
  readonly #redis: Redis;
  readonly #sockets?: AbortController;
  /**
   * The database that a duplicate must still select, or 0. It sends no command until the server has confirmed that,
   * because ioredis would ignore a failed SELECT.
   */
  #toSelect: number;
  #selecting?: Promise<unknown>;
  /** The user has sent a SELECT that node-redis knows nothing about. */
  #hasHiddenSelect = false;
  #used = false;
  /** One client of a pool. It stands in for the pool, which has no `duplicate` and hides its options. */
  #member?: Redis;

  /** Only a duplicate has `copiedDatabase`. */
  constructor(
    redis: RedisLike,
    readonly copiedDatabase?: number,
    sockets?: AbortController,
  ) {
    checkSupported(redis);
    this.#redis = redis as Redis;
    this.#sockets = sockets;
    this.#toSelect = copiedDatabase ?? 0;
    if (this.#redis.isReady === true) this.#checkDatabase();
  }

  get keyPrefix(): Bytes {
    return (this.#redis.callBuffer ? this.#redis.options?.keyPrefix : this.#redis._self?._keyPrefix) ?? '';
  }

  get isCluster(): boolean {
    return Boolean(this.#redis.isCluster ?? this.#redis.getSlotMaster);
  }

  /** The address of the node to which a cluster client sends the slot. */
  leaderOf(slot: number): string | undefined {
    const nodes = this.#redis.slots?.[slot];
    return Array.isArray(nodes) ? nodes[0] : nodes?.master.address;
  }

  get closed(): boolean {
    const { status, manuallyClosing, isOpen } = this.#redis;
    // If ioredis 5 is closed while it waits for a server, its status does not become 'end', or does not stay so.
    return (
      status === 'end' ||
      (manuallyClosing === true && (status === 'reconnecting' || status === 'close')) ||
      isOpen === false
    );
  }

  /** Whether the client is still connecting. It would queue a command, and send it after its caller has given up. */
  get connecting(): boolean {
    // The cluster client of node-redis 6.0 and 6.1 has no isReady.
    const { status, masters, isReady = masters?.length !== 0 } = this.#redis;
    return !this.closed && (status ? status !== 'ready' && status !== 'wait' : !isReady);
  }

  /** The database that the client has selected, or undefined if that is not certain. */
  get database(): number | undefined {
    const redis = this.#redis;
    // These clients cannot select a database, and a duplicate has the same options.
    if (redis.isCluster || redis.getSlotMaster || redis.getMasterNode) return 0;
    // While ioredis 5 reconnects, `condition` has the database of its options again.
    if (redis.callBuffer) return (redis.prevCondition ?? redis.condition)?.select ?? redis.options?.db ?? 0;
    if (this.#hasHiddenSelect) return undefined;
    if (redis.execute) return this.#member && (this.#member.options?.database ?? 0);
    return tracedDatabase(redis);
  }

  /** Sends a command to the node that has `key`. Strings in the reply are Buffers. */
  send(key: Bytes, words: Bytes[], copies?: Copies): Promise<unknown> {
    if (this.#toSelect === 0) return this.#send(key, words, copies);
    this.#selecting ??= this.#send(key, ['SELECT', String(this.#toSelect)]).then(
      () => (this.#toSelect = 0),
      () => {
        this.#selecting = undefined;
        throw new Error('a second connection could not select the database of your Redis client');
      },
    );
    return this.#selecting.then(() => this.#send(key, words, copies));
  }

  #send(key: Bytes, words: Bytes[], copies?: Copies): Promise<unknown> {
    const redis = this.#redis;
    if (redis.callBuffer) {
      // ioredis builds the command, and we tell a cluster the key, from which it computes the slot.
      const sendCommand = (command: Command) => {
        if (redis.isCluster) command.getKeys = () => [key];
        copies?.add(command);
        return redis.sendCommand(command);
      };
      return redis.callBuffer.apply({ options: {}, sendCommand }, words);
    }
    // The signal replaces the client's timeout. With both, node-redis 6.0 and 6.1 remove a queued command twice. They
    // then miscount their queue, and close() waits for ever.
    const options = copies ? { typeMapping: asBuffers.typeMapping, abortSignal: copies.signal, timeout: 0 } : asBuffers;
    if (redis.getSlotMaster) return this.#sendToCluster(key, words, options);
    if (redis.getMasterNode) return redis.sendCommand(false, words, options);
    if (!this.#used) {
      this.#used = true;
      this.#checkDatabase();
      redis.execute?.((member) => this.#meet(member)).catch(() => (this.#used = false));
    }
    return redis.sendCommand(words, options);
  }

  /** node-redis throws a TypeError if it knows no node for the slot. That would count as a mistake, and get no retry. */
  #sendToCluster(key: Bytes, words: Bytes[], options: object): Promise<unknown> {
    return this.#redis.sendCommand(key, false, words, options).catch((error: unknown) => {
      if (!(error instanceof TypeError) || this.leaderOf(slotOf(key))) throw error;
      throw new Error('the Redis client knows no node for this key');
    });
  }

  /** Makes a client of the pool its stand-in, after asking the server which database that client has selected. */
  async #meet(member: Redis): Promise<void> {
    const info = await member.sendCommand(['CLIENT', 'INFO']).catch((error: unknown) => {
      if (!isErrorReply(error)) throw error;
    });
    this.#hasHiddenSelect ||= info !== undefined && databaseIn(info) !== (member.options?.database ?? 0);
    this.#member = member;
  }

  /** Asks the server for the selected database, if the user may. node-redis misses `sendCommand(['SELECT', …])`. */
  #checkDatabase(): void {
    const redis = this.#redis;
    if (!redis.duplicate || redis.getSlotMaster || redis.getMasterNode || this.#sockets) return;
    const before = tracedDatabase(redis);
    // A select() that was sent earlier needs a moment to note its database.
    redis
      .sendCommand(['CLIENT', 'INFO'])
      .then((info) => setImmediate(info))
      .then((info) => {
        const database = databaseIn(info);
        this.#hasHiddenSelect = database !== before && database !== tracedDatabase(redis);
      }, ignore);
  }

  /** Reconnects, to leave a node that no longer leads. With its default settings, ioredis would stay there. */
  leaveFollower(): void {
    if (this.#redis.status === 'ready' && !this.#redis.isCluster) this.#redis.disconnect(true);
  }

  /**
   * Opens another client with the same settings and database. It returns undefined if the database is not certain,
   * because in another database an operation would run again. Each `turn` begins with another node, because both
   * libraries can wait for ever for the first node that they ask for the leader.
   */
  duplicate(turn: number): Library | undefined {
    const redis = this.#member ?? this.#redis;
    const database = redis.duplicate && this.database;
    if (!redis.duplicate || database === undefined) return undefined;
    const rotated = (nodes: object[] = []) => nodes.map((_, i) => nodes[(i + turn) % nodes.length]);
    if (redis.callBuffer) {
      const sentinel = redis.options?.sentinels && {
        sentinels: rotated(redis.options.sentinels),
        sentinelCommandTimeout: 1000 * turn,
      };
      return new Library(
        (redis.isCluster ? redis.duplicate() : redis.duplicate({ db: database, ...sentinel })).on('error', ignore),
        database,
      );
    }
    // The signal closes the sockets. destroy() leaves the one open on which node-redis waits for a node that hangs.
    const sockets = new AbortController();
    const closable = (options?: SocketOptions, more?: object) => ({
      ...options,
      socket: { ...options?.socket, signal: sockets.signal, ...more },
    });
    // The options already have the parts of the URL, and its database would override ours.
    let overrides: object = { url: undefined, database };
    if (redis.getSlotMaster) {
      overrides = {
        rootNodes: rotated(redis._self?._options?.rootNodes).slice(0, 1),
        // A connection that is being made during destroy() would otherwise be tried again for ever.
        defaults: closable(redis._self?._options?.defaults, {
          reconnectStrategy: () => !sockets.signal.aborted && reconnectMs,
        }),
        minimizeConnections: true, // or it would wait for a group that is down
      };
    } else if (redis.getMasterNode) {
      const { sentinelRootNodes, sentinelClientOptions, nodeClientOptions } = optionsOfSentinel(redis);
      overrides = {
        sentinelRootNodes: rotated(sentinelRootNodes),
        sentinelClientOptions: closable(sentinelClientOptions),
        nodeClientOptions: closable(nodeClientOptions),
      };
    }
    const duplicate = redis.duplicate({ ...overrides, clientSideCache: undefined }).on('error', ignore);
    duplicate.connect().catch(ignore);
    return new Library(duplicate, database, sockets);
  }

  /** Closes a duplicate. */
  close(): void {
    Promise.try(() => (this.#sockets ? this.#redis.destroy() : this.#redis.disconnect(false))).catch(ignore);
    this.#sockets?.abort();
  }
}

/**
 * Returns the database that a client of node-redis has selected. Only its tracing channel shows that, so this traces a
 * PING. The PING is aborted, and is never sent.
 */
function tracedDatabase(redis: Redis): number | undefined {
  const channel = 'tracing:node-redis:command:start';
  let database: number | undefined;
  const note = (context: unknown) => (database ??= (context as { database?: number }).database);
  subscribe(channel, note);
  try {
    redis.sendCommand(['PING'], { abortSignal: AbortSignal.abort() }).catch(ignore);
  } finally {
    unsubscribe(channel, note);
  }
  return database;
}

/**
 * Returns the private options of a Sentinel client. `duplicate` passes them to the constructor of its `this`. For a
 * plain object that is `Object`, which returns its argument.
 */
function optionsOfSentinel(redis: Redis): RedisOptions {
  return redis.duplicate?.call({ _self: redis._self }) as RedisOptions;
}
