package assess_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/systems"
)

// In the files column, "|" separates files. want has one letter per failure scenario: L if messages
// can be lost, and - if not. An empty want means an error.
func TestContractOfRedisAndNATSFiles(t *testing.T) {
	const durable = "appendonly yes\nappendfsync always\n"
	const synced = "jetstream {\n  store_dir: /data\n  sync_interval: always\n}\n"
	for _, c := range []struct{ system, files, want, wantText string }{
		{"redis", "port 6379\nsave 60 1000\n", "LLL", "appendonly no default"},
		{"redis", "appendfsync always\n", "LLL", "last snapshot"},
		{"redis", "appendonly yes\n", "LLL", "appendfsync everysec default"},
		{"redis", durable, "-L-", "failover none assumed"},
		{"redis", durable + "APPENDONLY \"No\"\r\n", "LLL", "appendonly no file"},
		{"redis", durable + "include missing.conf\n", "-L-", "appendfsync always assumed"},
		{"redis", durable + "no-appendfsync-on-rewrite yes\n", "-LL", "suspends fsync"},
		{"redis", durable + "maxmemory 1gb\nmaxmemory-policy allkeys-lru\n", "LLL", "evicts"},
		{"redis", durable + "maxmemory 0\nmaxmemory-policy allkeys-lru\n", "-L-", ""},
		{"redis", durable + "min-replicas-to-write 1\n", "-LL--", "no write waits"},
		{"redis", durable + "cluster-enabled yes\n", "LLLL-", "Redis Cluster"},
		{"redis", durable + "|port 26379\nsentinel monitor main 127.0.0.1 6379 2\n", "LLLL-", "failover sentinel file"},
		{"redis", durable + "|replicaof 127.0.0.1 6379\n", "LLLLL", "redis1.conf"},
		{"redis", "appendfsync sometimes\n", "", "line 1"},
		{"nats", "jetstream {}\n", "-LL", "/tmp/nats/jetstream is in /tmp"},
		{"nats", "jetstream: enabled\ncluster { name: c }\n", "-LL", "num_replicas 1 assumed"},
		{"nats", synced, "-L-", "sync_interval always file"},
		{"nats", "jetstream { sync: \"Always\" }\n", "-L-", ""},
		{"nats", synced + "|jetstream { sync_interval: 10 }\n", "-LL", "10s"},
		{"nats", "jetstream { sync_interval: $SYNC }\n", "-LL", "2m assumed"},
		{"nats", "jetstream { enabled: false, sync_interval: always }\n", "LLL", "Core NATS"},
		{"nats", "server_name: a\nhttp_port: 8222\n", "LLL", "Core NATS"},
		{"nats", "jetstream { max_file_store: 0, sync_interval: always }\n", "LLL", "only in memory"},
		{"nats", "jetstream { sync_interval: soon }\n", "", "line 1"},
	} {
		t.Run(c.system, func(t *testing.T) {
			var paths []string
			for i, text := range strings.Split(c.files, "|") {
				paths = append(paths, filepath.Join(t.TempDir(), fmt.Sprintf("%s%d.conf", c.system, i)))
				require.NoError(t, os.WriteFile(paths[i], []byte(text), 0o600))
			}
			catalog := systems.Catalog()
			r, err := assess.Contract(catalog, catalog.Default(), paths)
			if c.want == "" {
				require.ErrorContains(t, err, c.wantText)
				return
			}
			require.NoError(t, err, c.files)
			var got strings.Builder
			for _, risk := range r.Risks {
				got.WriteString(map[bool]string{true: "-", false: "L"}[risk.Loses == ""])
				if risk.Loses == "" && c.system == "nats" {
					require.Contains(t, fmt.Sprint(risk.Assumed), "storage file")
				}
			}
			require.Equal(t, c.system+" "+c.want, r.Target+" "+got.String(), c.files)
			require.Contains(t, fmt.Sprint(*r), c.wantText, c.files)
		})
	}
}
