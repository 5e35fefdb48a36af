package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/output/secret"
)

// socketEnv is the environment variable with the path of the control socket. --socket overrides it.
const socketEnv = "ASSAY_CLUSTER"

// clusterFlags are the flags of `assay cluster`. Its subcommands inherit --socket and --json.
type clusterFlags struct {
	testcluster.Config
	set, topics    []string
	users, ids     []string
	socket         string
	json, untilEOF bool
}

func (a *app) clusterCommand() *cobra.Command {
	f := clusterFlags{Config: testcluster.Default()}
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Start Kafka-compatible brokers to test your own code under faults",
		Long: `Start reference brokers with in-memory disks, and print their addresses. They listen on loopback by
default, and run until you press Ctrl-C or use the stop command.

The commands below control the brokers through a Unix socket, which tests can also use directly. Each
request and response is one line of JSON. A command's help shows its request, and --json prints the response.

NODE is one of:
  n1, n2, ...                a node by name
  all                        every node
  leader:TOPIC/PARTITION     the partition's leader
  follower:TOPIC/PARTITION   one of the partition's followers
  coordinator:GROUP          the consumer group's coordinator
  txn-coordinator:ID         the transactional ID's coordinator`,
		Example: `  assay cluster --nodes 3 --topic orders:3
  assay cluster --port 9092 --tls-dir certs --user app:secret
  assay cluster kill leader:orders/0
  assay cluster fail Produce NOT_LEADER_OR_FOLLOWER 3
  assay cluster processed`,
		Args: exactArgs(0, "flags or one of its commands"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.resolve(cmd, a.secrets); err != nil {
				return err
			}
			return a.runCluster(cmd.Context(), &f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.IntVar(&f.Nodes, "nodes", f.Nodes, "number of brokers")
	fl.StringVar(&f.Mode, "mode", f.Mode, "replication mode\n"+
		"isr: in-sync replicas, as in Kafka\n"+
		"master-slave: as in RocketMQ\n"+
		"dledger: Raft, as in RocketMQ's DLedger")
	fl.StringArrayVar(&f.set, "set", nil, "broker option, as `KEY=VALUE`; may be repeated; see assay list options")
	fl.StringArrayVar(&f.topics, "topic", nil, "topic to create, as `NAME[:PARTITIONS]`; may be repeated (default: "+
		"create topics on first use)")
	f.bindListener(fl)
	fl.StringArrayVar(&f.ids, "id", nil, "`RULE` that gives a message's ID; may be repeated, and the first match counts\n"+
		"json:FIELD: a field of the value, such as json:order.id\n"+
		"regexp:PATTERN: its first group, or else the match, in the value\nkey\nvalue")
	fl.DurationVar(&f.Patience, "patience", f.Patience, "how long a check waits without progress before it fails")
	fl.Uint64Var(&f.Seed, "seed", 0, "seed that selects the data lost in a power loss (default: random)")
	fl.BoolVar(&f.untilEOF, "until-eof", false, "also stop when standard input closes, such as when the parent test exits")
	cmd.PersistentFlags().StringVar(&f.socket,
		"socket", "", "`PATH` of the control socket (default: $"+socketEnv+", or one in your cache directory)")
	cmd.PersistentFlags().BoolVar(&f.json, "json", false, "print one JSON object on standard output")
	for _, r := range clusterRequests() {
		cmd.AddCommand(a.clusterRequestCommand(&f, r))
	}
	return cmd
}

func (f *clusterFlags) bindListener(fl *pflag.FlagSet) {
	fl.IntVar(&f.Listener.Port, "port", 0, "`PORT` of n1; the other brokers use the following ports (default: free ports)")
	fl.StringVar(&f.Listener.Bind, "listen", "127.0.0.1", "`HOST` to listen on; 0.0.0.0 accepts clients from other machines")
	fl.StringVar(&f.Listener.Advertise, "advertise", "", "`HOST` that clients are told to connect to (default: as --listen, "+
		"or 127.0.0.1 for 0.0.0.0)")
	fl.StringVar(&f.Listener.TLSDir, "tls-dir", "", "require TLS, with tls.crt and tls.key in `DIR`; generates them if missing")
	fl.StringArrayVar(&f.users, "user", nil, "require SASL (PLAIN or SCRAM), and accept `NAME:PASSWORD`; may be repeated")
}

// resolve validates the flags and fills in the cluster configuration from them. It adds the
// users' passwords to secrets.
func (f *clusterFlags) resolve(cmd *cobra.Command, secrets *secret.Set) (err error) {
	if len(f.ids) > 0 {
		f.RequireID = true
		if f.ID, err = testcluster.ParseID(f.ids); err != nil {
			return err
		}
	}
	if f.Options, err = parseSet("set", f.set); err != nil {
		return err
	}
	for _, topic := range f.topics {
		name, number, isSet := strings.Cut(topic, ":")
		f.Topics[name] = 1
		if isSet {
			if f.Topics[name], err = strconv.Atoi(number); err != nil {
				return fmt.Errorf("--topic %q (want NAME or NAME:PARTITIONS, such as orders:3)", topic)
			}
		}
	}
	if f.Listener.TLS = cmd.Flags().Changed("tls-dir"); f.Listener.TLS && f.Listener.TLSDir == "" {
		return errors.New("--tls-dir is empty (want a directory)")
	}
	for _, user := range f.users {
		name, password, ok := strings.Cut(user, ":")
		if !ok {
			return errors.New("--user has no password (want NAME:PASSWORD)")
		}
		f.Listener.Users[name] = password
		secrets.AddLogin(name, password)
	}
	if !cmd.Flags().Changed("seed") {
		f.Seed, err = experiment.DrawSeed()
	}
	return err
}

// socketPath returns the path of the control socket.
func (f *clusterFlags) socketPath() (string, error) {
	const maxPathBytes = 100 // within the socket path limit of every Unix
	path := cmp.Or(f.socket, os.Getenv(socketEnv))
	if path == "" {
		dir, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("no default directory for the control socket: use --socket (%w)", err)
		}
		path = filepath.Join(dir, "assay", "cluster.sock")
	}
	if len(path) > maxPathBytes {
		return "", fmt.Errorf("the control socket path exceeds %d bytes: use a shorter --socket than %s", maxPathBytes, path)
	}
	return path, nil
}

// listenForControl creates the control socket. It replaces a stale socket left by a crashed
// cluster.
func listenForControl(path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("opening the control socket: %w", err)
	}
	if info, err := os.Lstat(path); err == nil {
		if info.Mode().Type() != os.ModeSocket {
			return nil, fmt.Errorf("%s exists and is not a socket: use another --socket", path)
		}
		conn, err := net.Dial("unix", path)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			if err == nil {
				_ = conn.Close() // nothing was sent
			}
			return nil, fmt.Errorf("a cluster is already running at %s: stop it, or use another --socket", path)
		}
		_ = os.Remove(path) // if this fails, Listen reports the problem
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("opening the control socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (a *app) runCluster(ctx context.Context, f *clusterFlags) (err error) {
	path, err := f.socketPath()
	if err != nil {
		return err
	}
	ignoreSIGPIPE()
	ctx, stop := a.cancelOnSignal(ctx, "stopping")
	defer stop()
	l, err := listenForControl(path)
	if err != nil {
		return err
	}
	defer l.Close()
	c, err := testcluster.Start(ctx, f.Config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	brokers := strings.Join(c.Brokers(), ",")
	if f.json {
		err = a.printJSON(map[string]any{"ok": true, "brokers": brokers, "socket": path, "seed": f.Seed})
	} else {
		fmt.Fprintf(a.stderr, "seed %d; control socket %s; Ctrl-C stops the brokers\n", f.Seed, path)
		err = a.printf("%s\n", brokers)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if f.untilEOF {
		go func() {
			defer cancel()
			_, _ = io.Copy(io.Discard, a.stdin) // a read error counts as EOF
		}()
	}
	c.Serve(ctx, l)
	return nil
}
