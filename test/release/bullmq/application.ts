/** One instance of a NestJS application, with its own node. Its frameworks are no dependencies. */

export const PACKAGES = [
  '@bull-board/api@9.10.2',
  '@bull-board/express@9.10.1',
  '@nestjs/bullmq@12.0.0',
  '@nestjs/common@12.7.2',
  '@nestjs/core@12.7.0',
  '@nestjs/platform-express@12.6.3',
  'reflect-metadata@0.2.2',
  'rxjs@7.8.2',
];

export const APPLICATION = `
  import { createBullBoard } from '@bull-board/api';
  import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
  import { ExpressAdapter } from '@bull-board/express';
  import { BullModule, getQueueToken, InjectFlowProducer, InjectQueue, Processor, WorkerHost } from '@nestjs/bullmq';
  import { Body, Controller, Get, Module, Post } from '@nestjs/common';
  import { NestFactory } from '@nestjs/core';
  import { setDefaultBackendFactory } from 'bullmq';
  import { bullmqBackend } from 'quorumkv/bullmq';
  import { startNode } from 'quorumkv/node';
  import { createAdapter } from 'quorumkv/socket.io';
  import { Server } from 'socket.io';

  const { id, host, port, nodes, lockDuration } = JSON.parse(process.argv[2]);
  const node = await startNode({ raft: { nodeID: id, dataDir: 'data' }, nodes }, { client: { timeoutMs: 60_000 } });
  await node.ready();
  setDefaultBackendFactory(bullmqBackend(node.kv));
  const io = new Server({ adapter: createAdapter(node.kv) });
  const options = { concurrency: 32, lockDuration, maxStalledCount: 100, runRetryDelay: 500 };

  @Processor('items', options)
  class Items extends WorkerHost {
    async process(job) { return job.data.price; }
  }

  @Processor('orders', options)
  class Orders extends WorkerHost {
    async process(job) {
      if (job.name === 'announce') return io.emit('announcement', job.data);
      return Object.values(await job.getChildrenValues()).reduce((sum, price) => sum + price, 0);
    }
  }

  @Controller()
  class Shop {
    constructor(
      @InjectQueue('items') private items,
      @InjectQueue('orders') private orders,
      @InjectFlowProducer('shop') private flows,
    ) {}
    @Post('flows') async add(@Body() flows) { return (await this.flows.addBulk(flows)).length; }
    @Get('completed') async count() { return (await this.items.getCompletedCount()) + (await this.orders.getCompletedCount()); }
    @Get('totals') async totals() { return (await this.orders.getCompleted()).map((job) => job.returnvalue); }
  }

  @Module({
    imports: [
      BullModule.forRoot({ connection: {} }),
      BullModule.registerQueue({ name: 'items' }, { name: 'orders' }),
      BullModule.registerFlowProducer({ name: 'shop' }),
    ],
    controllers: [Shop],
    providers: [Items, Orders],
  })
  class App {}

  const app = await NestFactory.create(App, { logger: ['error'] });
  const serverAdapter = new ExpressAdapter().setBasePath('/board');
  const queues = ['items', 'orders'].map((name) => new BullMQAdapter(app.get(getQueueToken(name))));
  createBullBoard({ queues, serverAdapter });
  app.use('/board', serverAdapter.getRouter());
  io.attach(app.getHttpServer());
  await app.listen(port, host);`;
