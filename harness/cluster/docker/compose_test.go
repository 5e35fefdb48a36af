package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func TestIsolateSharesNothingWritable(t *testing.T) {
	empty := t.TempDir()
	fill := strings.NewReplacer("EMPTY", empty, "BIND", "bind-"+digest([]byte(empty))).Replace
	m, err := isolate([]byte(fill(`
name: mine
services:
  a:
    container_name: kafka
    build: {tags: [mine]}
    environment: {A: "$$HOME", B: "no", C: "010"}
    ports: [{published: "29092", target: 9092}, "127.0.0.1:39092:9093/tcp"]
    volumes: ["certs:/c:ro", {source: data, target: /d}, "nfs:/n:rw", "EMPTY:/e"]
networks: {default: {name: shared, external: true}}
volumes:
  certs: {name: certs, external: true}
  data: {name: data, external: true}
  nfs: {name: nfs, driver_opts: {type: nfs}}
`)), map[string]string{"k": "v"})
	require.NoError(t, err)
	got, err := yaml.Marshal(m.root)
	require.NoError(t, err)
	require.YAMLEq(t, fill(`
services:
  a:
    labels: {k: v}
    build: {labels: {k: v}}
    environment: {A: "$$HOME", B: "no", C: "010"}
    networks: {default: {aliases: [kafka]}}
    ports: ["127.0.0.1::9092/tcp", "127.0.0.1::9093/tcp"]
    volumes: ["certs:/c:ro", {source: data, target: /d}, "nfs:/n:rw", "BIND:/e"]
networks: {default: {labels: {k: v}}}
volumes:
  certs: {name: certs, external: true}
  data: {labels: {k: v}}
  nfs: {labels: {k: v}}
  BIND: {labels: {k: v}}
`), string(got))
	require.Equal(t, map[string]servicePort{"29092": {"a", "9092"}, "39092": {"a", "9093"}}, m.published)
	require.Len(t, m.notes, 3)
}

func TestIsolateRejects(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "segment"), nil, 0o600))
	for service, want := range map[string]string{
		`network_mode: host`:               "network_mode host",
		`volumes_from: ["container:mine"]`: "volumes_from",
		`volumes: ["` + dir + `:/data"]`:   "read-only",
	} {
		_, err := isolate([]byte("services: {a: {"+service+"}}"), nil)
		require.ErrorContains(t, err, want)
	}
}

func TestResolveStaysInsideTheProject(t *testing.T) {
	p := &Project{
		model:   &model{published: map[string]servicePort{"9092": {"a", "19092"}}},
		members: []member{{service: "a", hosts: []string{"a", "both"}}, {service: "b", hosts: []string{"b", "both"}}},
	}
	for address, want := range map[string]servicePort{
		"localhost:9092": {"a", "19092"}, "B:9092": {"b", "9092"}, "localhost:9093": {}, "both:9092": {},
	} {
		m, port, err := p.resolve(address)
		require.Equal(t, want, servicePort{m.service, port}, address)
		require.Equal(t, want == servicePort{}, err != nil, address)
	}
}
