protocol: amqp1
guarantee: leader-written # a failover loses nothing, but the backup does not sync, and may be absent
election-timeout: 10s
exits: [isolated, deposed] # a broker stops when it loses the lock
queue: {redelivery-timeout: 60s} # the time to notice a dead connection
nodes: 2
ports: {client: 61616, jolokia: 8778}
ready: {port: jolokia, timeout: 60s} # a backup does not listen for clients
options:
  arbiter: LOCK_MANAGER # with QUORUM_VOTING, a pair has no protection from a split brain
  connection_ttl: 8000 # longer than the ZooKeeper session, as by default
command: >-
  java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp {{.dir}}/lib/* -Dorg.slf4j.simpleLogger.log.org.apache.activemq.audit=off
  -javaagent:{{.dir}}/lib/jolokia-agent-jvm-javaagent.jar=host={{.host}},discoveryEnabled=false
  org.apache.activemq.artemis.core.server.embedded.Main {{.data}} {{.config}}/broker.properties
files:
  broker.properties: |
    name=broker
    securityEnabled=false
    journalDirectory={{.data}}/journal
    bindingsDirectory={{.data}}/bindings
    largeMessagesDirectory={{.data}}/large
    pagingDirectory={{.data}}/paging
    journalType=NIO
    journalFileSize=1048576
    acceptorConfigurations.all.factoryClassName=org.apache.activemq.artemis.core.remoting.impl.netty.NettyAcceptorFactory
    acceptorConfigurations.all.params.host={{.host}}
    {{range .nodes}}connectorConfigurations.{{.name}}.factoryClassName=org.apache.activemq.artemis.core.remoting.impl.netty.NettyConnectorFactory
    connectorConfigurations.{{.name}}.params.host={{.host}}
    {{end}}clusterConfigurations.pair.connectorName={{.name}}
    clusterConfigurations.pair.staticConnectors={{if .index}}n1{{else}}n2{{end}}
    clusterConfigurations.pair.connectionTTL={{.options.connection_ttl}}
    clusterConfigurations.pair.clientFailureCheckPeriod=500
    addressConfigurations.assay.routingTypes=ANYCAST
    addressConfigurations.assay.queueConfigs.assay.routingType=ANYCAST
    addressSettings.assay.maxDeliveryAttempts=-1
    HAPolicyConfiguration=REPLICATION_{{if .index}}BACKUP{{else}}PRIMARY{{end}}_{{.options.arbiter}}
    {{if .index}}HAPolicyConfiguration.allowFailBack=false{{end}}
    {{if eq .options.arbiter "LOCK_MANAGER"}}
    HAPolicyConfiguration.distributedManagerConfiguration.className=org.apache.activemq.artemis.lockmanager.zookeeper.CuratorDistributedLockManager
    HAPolicyConfiguration.distributedManagerConfiguration.properties.connect-string={{.auxiliary.zookeeper.host}}:2181
    HAPolicyConfiguration.distributedManagerConfiguration.properties.session-ms=5000
    {{else if not .index}}HAPolicyConfiguration.checkForActiveServer=true{{end}}
auxiliary:
  zookeeper:
    command: >-
      java -Xmx64m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp {{.dir}}/lib/* -Dzookeeper.admin.enableServer=false
      -Dzookeeper.snapshot.trust.empty=true org.apache.zookeeper.server.ZooKeeperServerMain 2181 {{.data}} 500
    ports: {client: 2181}
