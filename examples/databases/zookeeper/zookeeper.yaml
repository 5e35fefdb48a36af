protocol: zookeeper
guarantee: majority-flushed
reads: linearizable # the client writes before each read; with "sequential", it calls sync instead
election-timeout: 4s
observers: [] # try --nodes 4 --set observers=n4
image: assay-zookeeper:dev
ports: {client: 2181, quorum: 2888, election: 3888}
options:
  forceSync: "yes"
  trustEmpty: "true" # otherwise a node cannot start if a power loss has destroyed snapshot.0, which it never syncs
format: cp {{.config}}/myid {{.data}}
command: >-
  java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar
  org.apache.zookeeper.server.quorum.QuorumPeerMain {{.config}}/zoo.cfg
files:
  myid: "{{.id}}"
  zoo.cfg: |
    dataDir={{.data}}
    clientPort={{.ports.client}}
    forceSync={{.options.forceSync}}
    snapshot.trust.empty={{.options.trustEmpty}}
    tickTime=500
    initLimit=20
    syncLimit=4
    maxClientCnxns=0
    admin.enableServer=false
    {{range .nodes}}server.{{.id}}={{.host}}:{{.ports.quorum}}:{{.ports.election}}{{if .observer}}:observer{{end}}
    {{end}}
