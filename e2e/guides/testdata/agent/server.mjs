// server.mjs CODE serves the tool of examples/agent-tools over stdio.
import { createRequire } from 'node:module';
import { McpServer } from '@modelcontextprotocol/server';
import { StdioServerTransport } from '@modelcontextprotocol/server/stdio';
import { z } from 'zod';

const require = createRequire(import.meta.url); // an import would not search NODE_PATH
const { Client, HapaxError } = require('./hapax.js');
const { Redis } = require('ioredis');

async function transfer(invoice, cents, reference) {
  const body = JSON.stringify({ reference, cents });
  const response = await fetch(`${process.env.BANK_URL}/payments`, { method: 'POST', body });
  return `receipt of ${(await response.json()).paid}`;
}

const server = new McpServer({ name: 'payments', version: '1' });
const scope = { server, z, HapaxError, client: new Client(new Redis(process.env.HAPAX_URL)), bank: { transfer } };
new Function(...Object.keys(scope), process.argv[2])(...Object.values(scope));
await server.connect(new StdioServerTransport());
