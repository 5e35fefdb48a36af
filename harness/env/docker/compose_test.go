package docker

import (
	"archive/tar"
	"bytes"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/internal/files/yamlfile"
)

// writeTree returns a new directory with files that every user can write.
func writeTree(t *testing.T, files map[string]string) string {
	dir := realPath(t.TempDir())
	for name, content := range files {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		require.NoError(t, os.Chmod(path, 0o777))
	}
	return dir
}

// isolateText isolates a model for an engine that has only the image "local".
func isolateText(t *testing.T, config string) (*model, error) {
	root, err := yamlfile.Decode[mapping](config)
	require.NoError(t, err)
	return isolate(root, "p", func(image string) bool { return image == "local" })
}

func TestIsolateRemovesAccessToTheHost(t *testing.T) {
	m, err := isolateText(t, `
name: mine
services:
  a:
    image: local
    build: {context: .}
    pull_policy: always
    container_name: kafka
    environment: {A: "$$HOME", B: "no", C: "010"}
    ports: [{published: "29092", target: 9092}, "127.0.0.1:39092:9093/tcp", "53:53/udp"]
    privileged: true
    pid: host
    extra_hosts: [h=host-gateway]
    ipc: shareable
    devices: [/dev/sda]
    external_links: [db]
    cap_add: [IPC_LOCK, SYS_ADMIN]
    post_start: [{command: x, privileged: true}]
    labels: {traefik.enable: "true"}
    logging: {driver: syslog}
    tmpfs: [/run]
networks: {default: {name: shared, driver: macvlan}}
`)
	require.NoError(t, err)
	require.Equal(t, labels("p", nil), lookup(m.services, "a")["labels"])
	delete(lookup(m.services, "a"), "labels")
	got, err := yaml.Marshal(m.root)
	require.NoError(t, err)
	require.YAMLEq(t, `
services:
  a:
    image: local
    pull_policy: never
    environment: {A: "$$HOME", B: "no", C: "010"}
    networks: {default: {aliases: [kafka]}}
    dns: [198.18.0.1]
    extra_hosts: [h=198.18.0.1]
    dns_search: [.]
    expose: ["9092", "9093"]
    ipc: shareable
    cap_add: [IPC_LOCK]
    post_start: [{command: x}]
    logging: {driver: json-file}
    tmpfs: [/run]
    volumes: []
networks: {default: {name: p_default, external: true}}
volumes: {}
`, string(got))
	require.Equal(t, map[string]servicePort{"29092": {"a", "9092"}, "39092": {"a", "9093"}}, m.published)
	require.Contains(t, m.notes[0], "devices, external_links, pid, privileged, cap_add SYS_ADMIN")

	router := projectRouter{&Project{name: "assay-x", model: m}}
	for name, want := range map[string]bool{"a": false, "kafka": false, "assay-x-a-1": false, "kafka.example.com": true} {
		require.Equal(t, want, router.IsOutside(name), name)
	}
}

func TestIsolateBuildsUnderAnotherName(t *testing.T) {
	m, err := isolateText(t, `services: {a: {image: new, build: {tags: [local], cache_to: [x], pull: true}}, b: {image: "new:latest"}}`)
	require.NoError(t, err)
	require.Regexp(t, "^p-", lookup(m.services, "a")["image"])
	require.Equal(t, lookup(m.services, "a")["image"], lookup(m.services, "b")["image"])
	require.Equal(t, []string{"labels"}, sortedKeys(lookup(m.services, "a", "build")))
}

func TestIsolateMounts(t *testing.T) {
	dir := writeTree(t, map[string]string{"conf/f": "x", "conf-2/f": "x", "run/f": "x"})
	require.NoError(t, syscall.Mkfifo(dir+"/run/pipe", 0o600))
	require.NoError(t, os.Symlink("conf", dir+"/link"))
	for mounts, want := range map[string]string{
		`"DIR/conf:/a:ro"`:                "DIR/conf",
		`"DIR/conf:/a:ro,z"`:              "p.copy-0",
		`"DIR/conf/f:/a"`:                 "/copy/file",
		`"DIR/missing:/a:ro"`:             "p.copy-0",
		`"DIR/conf:/a:ro", "DIR/link:/b"`: "p.copy-0 p.copy-0",
		`"DIR/conf:/a", "DIR/conf-2:/b:ro", "DIR/conf/f:/c:ro"`: "p.copy-0 DIR/conf-2 /copy/f",
		`"DIR/run/pipe:/a:ro"`:          "",
		`"DIR/run:/a:ro"`:               "p.copy-0",
		`"/dev/null:/a", "/:/host:ro"`:  "/dev/null",
		`"device:/a", "DIR/conf:/b:ro"`: "p.copy-0 p.copy-0",
		`"outer:/a:ro"`:                 "p.copy-0",
		`"outer:/a", "nfs:/b"`:          "outer nfs",
	} {
		m, err := isolateText(t, strings.ReplaceAll(`services: {a: {volumes: [`+mounts+`]}}
volumes:
  outer: {name: mine, external: true}
  nfs: {driver_opts: {type: nfs}}
  device: {driver_opts: {o: bind, device: DIR/conf}}`, "DIR", dir))
		require.NoError(t, err, mounts)
		for _, v := range m.volumes {
			v.redirect("/copy")
			delete(lookup(m.root, "volumes"), v.name)
		}
		var sources []string
		for _, entry := range listAt(lookup(m.services, "a"), "volumes") {
			sources = append(sources, stringAt(entry.(mapping), "source"))
		}
		require.Equal(t, want, strings.ReplaceAll(strings.Join(sources, " "), dir, "DIR"), mounts)
		for name := range lookup(m.root, "volumes") {
			require.Equal(t, []string{"labels"}, sortedKeys(lookup(m.root, "volumes", name)), mounts)
		}
	}
}

func TestTmpfsStaysInMemory(t *testing.T) {
	m, err := isolateText(t, `services: {a: {tmpfs: [/run, "/data:size=1g"], volumes: ["ram:/b", {type: tmpfs, target: /c}]}}
volumes: {ram: {name: mine, driver_opts: {type: tmpfs, device: tmpfs}}}`)
	require.NoError(t, err)
	service, volume := lookup(m.services, "a"), lookup(m.root, "volumes", "ram")
	require.Equal(t, []any{"/run", "/data:size=1g"}, service["tmpfs"])
	require.Contains(t, listAt(service, "volumes"), mapping{"type": "tmpfs", "target": "/c"})
	require.Equal(t, mapping{"type": "tmpfs", "device": "tmpfs"}, volume["driver_opts"])
	require.NotContains(t, volume, "name", "it must not be the volume of the user's instance")
	require.Len(t, m.notes, 3)
}

func TestVolumeCopyGivesNoHostAccess(t *testing.T) {
	dir := writeTree(t, map[string]string{"f": "x"})
	require.NoError(t, syscall.Mkfifo(dir+"/pipe", 0o600))
	require.NoError(t, os.Symlink(t.TempDir()+"/missing", dir+"/dangling"))
	require.NoError(t, os.Symlink("f", dir+"/link"))
	v := preparedVolume{name: "v", root: dir, uses: []hostPathUse{{path: realPath(dir + "/dangling")}}}
	var archive bytes.Buffer
	require.NoError(t, v.writeArchive(&archive))
	got, reader := map[string]byte{}, tar.NewReader(&archive)
	for header, err := reader.Next(); err == nil; header, err = reader.Next() {
		got[header.Name] = header.Typeflag
	}
	require.Equal(t, map[string]byte{"v": tar.TypeDir, "v/f": tar.TypeReg, "v/link": tar.TypeSymlink, "v/dangling": tar.TypeDir}, got)
}

func TestIsolateRejectsUnsupportedServices(t *testing.T) {
	dir := writeTree(t, map[string]string{"segment": ""})
	require.NoError(t, os.Truncate(dir+"/segment", maxCopyBytes+1))
	for service, want := range map[string]string{
		`network_mode: host`:                      "network_mode host",
		`network_mode: "container:mine"`:          "network_mode container",
		`provider: {type: cloud}`:                 "provider",
		`volumes: [{type: npipe}]`:                "npipe",
		`networks: {n: {ipv4_address: 10.1.1.1}}`: "no subnet",
		`volumes_from: ["container:mine"]`:        "volumes_from",
		`volumes: ["` + dir + `:/data"]`:          "read-only",
	} {
		_, err := isolateText(t, "services: {a: {"+service+"}}")
		require.ErrorContains(t, err, want)
	}
}

func TestProjectFiles(t *testing.T) {
	t.Chdir(writeTree(t, map[string]string{
		"compose.yaml": "", "docker-compose.override.yml": "", "ci.yaml": "include: [ci.yaml]",
		"top.yaml": "include: [{path: [sub/a.yaml]}]", "sub/a.yaml": "services: {a: {<<: {extends: {file: b.yaml}}}}",
		"sub/b.yaml": "a: &a [*a]",
	}))
	for given, want := range map[string]string{
		"compose.yaml": "compose.yaml docker-compose.override.yml", "ci.yaml": "ci.yaml",
		"compose.yaml ci.yaml": "compose.yaml ci.yaml", "compose.yaml compose.yaml": "compose.yaml",
	} {
		files, _, err := projectFiles(strings.Fields(given))
		require.NoError(t, err)
		require.Equal(t, want, strings.ReplaceAll(strings.Join(files, " "), filepath.Dir(files[0])+"/", ""))
	}
	_, _, err := projectFiles([]string{"ci.yaml", "top.yaml"})
	require.ErrorContains(t, err, "top.yaml: sub/a.yaml: b.yaml: line 1: the YAML expands")
}

func TestComposeErrorsHidePasswords(t *testing.T) {
	err := configError([]string{"compose", "config"}, "invalid interpolation format for services.a.environment.PW.\nhunter${2")
	require.ErrorContains(t, err, "services.a.environment.PW")
	require.NotContains(t, err.Error(), "hunter")
	require.ErrorContains(t, configError(nil, "Service 'a' depends on service 'b' which is undefined."), "service 'b'")

	root, err := yamlfile.Decode[mapping](`services: {a: {command: [x, --pass, hunter1], environment:
  {X: hunter$$2, JAAS: 'm required password="hunter3";', URL: "nats://me:hunter4@a"}}}`)
	require.NoError(t, err)
	secrets, _ := findSecrets(root)
	got := redactedTail("hunter1 hunter$2 hunter3 hunter4\nssl.key.password = hunter5\nhttps://hunter6@a\ndisk full", secrets)
	require.NotContains(t, got, "hunter")
	require.Contains(t, got, "disk full")
}

func TestResolveStaysInsideTheProject(t *testing.T) {
	ipam := network.IPAMConfig{Subnet: netip.MustParsePrefix("10.1.1.0/24"), Gateway: netip.MustParseAddr("10.1.1.1")}
	p := &Project{
		model:      &model{published: map[string]servicePort{"9092": {"a", "19092"}}, networks: map[string]*isolatedNetwork{"n": {ipam: ipam}}},
		containers: []serviceContainer{{service: "a", hosts: []string{"a", "both"}}, {service: "b", hosts: []string{"b", "both"}}},
	}
	for address, want := range map[string]servicePort{
		"localhost:9092": {"a", "19092"}, "B:9092": {"b", "9092"}, "localhost:9093": {}, "both:9092": {},
		"192.168.1.5:9092": {"a", "19092"}, "10.1.1.1:9092": {"a", "19092"}, "10.1.1.7:9092": {},
	} {
		m, port, err := p.resolve(address)
		require.Equal(t, want, servicePort{m.service, port}, address)
		require.Equal(t, want == servicePort{}, err != nil, address)
	}
}
