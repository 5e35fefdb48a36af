// The client program of kafkajs; the package ci/e2e/clients/line has the operations.
const { Kafka, CompressionTypes, CompressionCodecs, ConfigResourceTypes, logLevel } = require('kafkajs')
CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')

const setting = 'retention.ms'
const say = answer => process.stdout.write(JSON.stringify(answer) + '\n')
const cannot = why => { throw Object.assign(new Error(why), { cannot: why }) }

const logged = []
const kafka = new Kafka({
  brokers: process.argv[2].split(','),
  logLevel: logLevel.ERROR,
  logCreator: () => ({ log }) => { logged.push(`${log.message} ${log.error ?? ''}`); console.error(log) }
})
const admin = kafka.admin()
const members = {}, writers = {}, transactions = {}
let connected, producer, topic, compression, waiting = [], sending = Promise.resolve()

const asAdmin = async () => { connected ??= admin.connect(); await connected; return admin }
const about = topic => ({ type: ConfigResourceTypes.TOPIC, name: topic })

const ops = {
  version: () => require('kafkajs/package.json').version,
  create: async (topic, partitions, replicas, retention) => {
    const configEntries = [{ name: setting, value: retention }]
    await (await asAdmin()).createTopics({ waitForLeaders: false, topics: [{ topic, numPartitions: +partitions, replicationFactor: +replicas, configEntries }] })
  },
  describe: async topic => {
    const a = await asAdmin()
    const { topics: [described] } = await a.fetchTopicMetadata({ topics: [topic] })
    const { resources: [settings] } = await a.describeConfigs({ resources: [about(topic)] })
    return `${described.partitions.length} ${settings.configEntries.find(e => e.configName === setting).configValue}`
  },
  alter: async (topic, retention) => {
    await (await asAdmin()).alterConfigs({ resources: [{ ...about(topic), configEntries: [{ name: setting, value: retention }] }] })
  },
  grow: async (topic, partitions) => {
    await (await asAdmin()).createPartitions({ topicPartitions: [{ topic, count: +partitions }] })
  },
  delete: async topic => { await (await asAdmin()).deleteTopics({ topics: [topic] }) },
  produce: async (t, codec) => {
    const types = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy }
    if (!(codec in types)) cannot(`has no ${codec} of its own`)
    await producer?.disconnect()
    producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1, retry: { retries: 20 } })
    topic = t
    compression = types[codec]
    await producer.connect()
  },
  flush: () => sending.then(() => ''),
  read: () => cannot('reads only as a member of a group'),
  member: async (name, groupId, topic, protocol) => {
    if (protocol !== 'classic') cannot('has only the classic protocol')
    const retry = { maxRetryTime: 500 } // by default it asks a dead coordinator for 10 s, and waits as long again
    const consumer = members[name] = kafka.consumer({ groupId, retry, sessionTimeout: 10000, heartbeatInterval: 500, maxWaitTimeInMs: 500 })
    await consumer.connect()
    await consumer.subscribe({ topics: [topic], fromBeginning: true })
    consumer.run({ eachMessage: async ({ message }) => say({ read: name, topic, at: +message.offset, value: String(message.value) }) })
  },
  leave: name => members[name].disconnect(),
  committed: (name, topic) => ops.member(name, 'kafkajs-' + name, topic, 'classic'), // read_committed is its default
  begin: async (name, transactionalId) => {
    if (!writers[name]) {
      writers[name] = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 })
      await writers[name].connect()
    }
    transactions[name] = await writers[name].transaction()
  },
  consume: async (id, topic) => {
    await ops.begin(id, id)
    await transactions[id].sendOffsets({ consumerGroupId: id, topics: [{ topic, partitions: [{ partition: 0, offset: '1' }] }] })
  },
  write: async (name, topic, value) => { await transactions[name].send({ topic, messages: [{ value }] }) },
  end: (name, how) => transactions[name][how]()
}

// Messages wait for the one before: kafkajs does not order what is sent side by side.
const send = value => {
  if (waiting.push(value) > 1) return
  sending = sending.then(async () => {
    const values = waiting
    waiting = []
    try {
      await producer.send({ topic, acks: -1, compression, messages: values.map(value => ({ value })) })
      values.forEach(value => say({ acked: value }))
    } catch (e) {
      values.forEach(value => say({ failed: value, error: String(e) }))
    }
  })
}

const run = async line => {
  const [op, ...args] = line.split(' ')
  if (op === 'send') return send(...args)
  try {
    say({ done: op, says: String(await ops[op](...args) ?? '') })
  } catch (e) {
    say(e.cannot ? { done: op, cannot: e.cannot } : { done: op, error: String(e) })
  }
}

const lines = require('readline').createInterface({ input: process.stdin })
let last = Promise.resolve()
lines.on('line', line => { last = last.then(() => run(line)) })
lines.on('close', () => last.then(() => process.exit(0)))
