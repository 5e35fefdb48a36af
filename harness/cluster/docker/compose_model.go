// Isolation of a Compose model from everything else on the engine.

package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

type mapping = map[string]any

// child returns the mapping under a key, and creates it if necessary.
func child(m mapping, key string) mapping {
	c, ok := m[key].(mapping)
	if !ok {
		c = mapping{}
		m[key] = c
	}
	return c
}

// items returns the list under a key, or nil.
func items(m mapping, key string) []any {
	list, _ := m[key].([]any)
	return list
}

// servicePort is a port inside a service's container.
type servicePort struct{ service, port string }

// model is the output of `docker compose config`, rewritten for one project.
type model struct {
	root      mapping
	labels    map[string]string
	published map[string]servicePort // by the host port in the user's file
	written   map[string]bool        // volumes that have a writable mount
	notes     []string
}

// isolate rewrites a model so that all its resources are new and labelled. A project name alone
// does not achieve that, because it does not apply to explicit names, host ports or host paths.
func isolate(config []byte, labels map[string]string) (*model, error) {
	m := &model{labels: labels, published: make(map[string]servicePort), written: make(map[string]bool)}
	if err := yaml.Unmarshal(config, &m.root); err != nil {
		return nil, fmt.Errorf("reading the output of Docker Compose: %w", err)
	}
	services, _ := m.root["services"].(mapping)
	if len(services) == 0 {
		return nil, errors.New("it has no active services")
	}
	delete(m.root, "name")
	keepPorts := mentionsHost(config)
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := child(services, name)
		if err := errors.Join(m.isolateNetworks(s), m.isolateMounts(s)); err != nil {
			return nil, fmt.Errorf("service %s: %w", name, err)
		}
		m.isolatePorts(name, s, keepPorts)
		m.label(s)
		if build, ok := s["build"].(mapping); ok && s["image"] == nil {
			delete(build, "tags") // they would move from the user's images to one that is removed
			m.label(build)
		}
	}
	m.isolateResources()
	return m, nil
}

func (m *model) label(resource mapping) {
	for key, value := range m.labels {
		child(resource, "labels")[key] = value
	}
}

// mentionsHost reports whether services may reach each other through the host's published ports.
func mentionsHost(config []byte) bool {
	names := []string{`host\.docker\.internal`, `host-gateway`}
	for _, p := range localPrefixes() {
		if !p.Addr().IsLoopback() {
			names = append(names, regexp.QuoteMeta(p.Addr().String()))
		}
	}
	return regexp.MustCompile(`\b(` + strings.Join(names, "|") + `)\b`).Match(config)
}

// isolateNetworks turns a service's container_name into a network alias.
func (m *model) isolateNetworks(s mapping) error {
	alias := s["container_name"]
	delete(s, "container_name")
	if mode, ok := s["network_mode"].(string); ok {
		if mode == "none" || strings.HasPrefix(mode, "service:") {
			return nil
		}
		return fmt.Errorf("network_mode %s shares a network outside the project: remove it", mode)
	}
	networks := child(s, "networks")
	if len(networks) == 0 {
		networks["default"] = nil
	}
	for name := range networks {
		child(child(m.root, "networks"), name)
		if n := child(networks, name); alias != nil && !slices.Contains(items(n, "aliases"), alias) {
			n["aliases"] = append(items(n, "aliases"), alias)
		}
	}
	return nil
}

// isolatePorts records a service's published ports and, unless keep is set, lets the engine choose
// free ones.
func (m *model) isolatePorts(service string, s mapping, keep bool) {
	ports := items(s, "ports")
	for i, entry := range ports {
		var host, inside, protocol string
		if long, ok := entry.(mapping); ok {
			host, inside = fmt.Sprint(long["published"]), fmt.Sprint(long["target"])
			protocol, _ = long["protocol"].(string)
		} else { // Compose 1 prints [[IP:]HOST:]CONTAINER[/PROTOCOL]
			parts := strings.Split(fmt.Sprint(":", entry), ":")
			host = parts[len(parts)-2]
			inside, protocol, _ = strings.Cut(parts[len(parts)-1], "/")
		}
		if protocol == "" {
			protocol = "tcp"
		}
		if n, _ := strconv.Atoi(host); n > 0 && protocol == "tcp" {
			m.published[host] = servicePort{service, inside}
		}
		if !keep {
			ports[i] = "127.0.0.1::" + inside + "/" + protocol
		}
	}
	if !keep && len(ports) > 0 { // Compose rejects duplicates
		slices.SortFunc(ports, func(a, b any) int { return strings.Compare(a.(string), b.(string)) })
		s["ports"] = slices.Compact(ports)
	}
}

// isolateMounts keeps a service from writing to the host's directories.
func (m *model) isolateMounts(s mapping) error {
	for _, from := range items(s, "volumes_from") {
		if strings.HasPrefix(fmt.Sprint(from), "container:") {
			return fmt.Errorf("volumes_from %v uses data outside the project: remove it", from)
		}
	}
	mounts := items(s, "volumes")
	for i, entry := range mounts {
		source, target := writableMount(entry)
		if !filepath.IsAbs(source) {
			m.written[source] = true
			continue
		}
		path := strings.ReplaceAll(source, "$$", "$")
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			continue
		}
		if files, err := os.ReadDir(path); len(files) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the run could damage the files in %s: mount it read-only (:ro), or use a named volume", path)
		}
		volume := "bind-" + digest([]byte(source))
		child(child(m.root, "volumes"), volume)
		mounts[i] = volume + ":" + target
	}
	return nil
}

// writableMount returns the two sides of a mount, or nothing if it is read-only or has no source.
func writableMount(entry any) (source, target string) {
	if long, ok := entry.(mapping); ok {
		if readOnly, _ := long["read_only"].(bool); !readOnly {
			source, _ = long["source"].(string)
			target, _ = long["target"].(string)
		}
		return source, target
	}
	parts := strings.Split(fmt.Sprint(entry), ":")
	if len(parts) < 2 || len(parts) > 2 && slices.Contains(strings.Split(parts[2], ","), "ro") {
		return "", ""
	}
	return parts[0], parts[1]
}

// isolateResources makes all networks and volumes the project's own, except external volumes that
// are only read. On a shared network, the services would take over the DNS names of the user's.
func (m *model) isolateResources() {
	for _, kind := range []string{"network", "volume"} {
		all := child(m.root, kind+"s")
		for _, name := range slices.Sorted(maps.Keys(all)) {
			r := child(all, name)
			external := r["external"] != nil && r["external"] != any(false)
			shared := r["driver"] != nil && r["driver"] != "bridge"
			if kind == "volume" {
				if external && !m.written[name] {
					continue
				}
				shared = m.written[name] && r["driver_opts"] != nil
			}
			if external || shared {
				clear(r)
				m.notes = append(m.notes, fmt.Sprintf("the shared %s %q was replaced with a new one", kind, name))
			}
			delete(r, "name")
			delete(r, "external")
			m.label(r)
		}
	}
}
