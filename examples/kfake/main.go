// Command kfake runs one persistent broker of franz-go's kfake package, for kfake.yaml.
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:9092", "address to listen on")
	data := flag.String("data", "data", "data directory")
	sync := flag.Bool("sync", true, "fsync each batch before acknowledging it")
	release := flag.String("release", "", "support only the API versions of this Kafka release, such as 2.7")
	flag.Parse()

	options := []kfake.Opt{
		kfake.NumBrokers(1),
		kfake.DataDir(*data),
		kfake.WithLogger(kfake.BasicLogger(os.Stderr, kfake.LogLevelInfo)),
		kfake.BrokerConfigs(map[string]string{"group.min.session.timeout.ms": "100", "log.cleaner.backoff.ms": "1000"}),
		kfake.ListenFn(func(network, _ string) (net.Listener, error) { return net.Listen(network, *listen) }),
	}
	if *sync {
		options = append(options, kfake.SyncWrites())
	}
	if *release != "" {
		options = append(options, kfake.MaxVersions(kversion.FromString(*release)))
	}
	cluster, err := kfake.NewCluster(options...)
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	<-ctx.Done()
}
