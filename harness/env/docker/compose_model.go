// Isolation of a Compose model from everything else on the engine. Nothing is created here.

package docker

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/nodes/gateway"
)

// mapping is a decoded YAML mapping.
type mapping = map[string]any

// ensureMapping returns the mapping under a key, and creates it if necessary.
func ensureMapping(m mapping, key string) mapping {
	c, ok := m[key].(mapping)
	if !ok {
		c = mapping{}
		m[key] = c
	}
	return c
}

// lookup returns the mapping under a path of keys, or nil.
func lookup(m mapping, keys ...string) mapping {
	for _, key := range keys {
		m, _ = m[key].(mapping)
	}
	return m
}

// listAt returns the list under a key, or nil. A single string counts as a list.
func listAt(m mapping, key string) []any {
	if single, ok := m[key].(string); ok {
		return []any{single}
	}
	list, _ := m[key].([]any)
	return list
}

// stringAt returns the string under a key, without Compose's escaping of dollar signs.
func stringAt(m mapping, key string) string {
	s, _ := m[key].(string)
	return strings.ReplaceAll(s, "$$", "$")
}

func escapeDollars(s string) string { return strings.ReplaceAll(s, "$", "$$") }

func isSet(value any) bool { return value != nil && value != any(false) }

func sortedKeys(m mapping) []string { return slices.Sorted(maps.Keys(m)) }

// servicePort is a port inside a service's container.
type servicePort struct{ service, port string }

// model is the output of `docker compose config`, rewritten for one project.
type model struct {
	project   string
	root      mapping
	services  mapping
	published map[string]servicePort // by the host port in the user's file
	hosts     map[string]bool        // the services' DNS names, in lower case
	networks  map[string]*isolatedNetwork
	allowed   []gateway.AllowedHost
	volumes   []*preparedVolume
	notes     []string
}

// isolate rewrites a model so that all its resources are new and labelled. A project name alone
// does not achieve that, because it does not apply to explicit names, addresses or host paths.
func isolate(root mapping, project string, hasImage func(name string) bool) (*model, error) {
	m := &model{
		project: project, root: root, services: lookup(root, "services"),
		published: make(map[string]servicePort), hosts: make(map[string]bool), networks: make(map[string]*isolatedNetwork),
	}
	if len(m.services) == 0 {
		return nil, errors.New("it has no active services")
	}
	maps.DeleteFunc(root, func(key string, _ any) bool { return !containsWord(projectKeys, key) })
	for _, name := range sortedKeys(m.services) {
		s := ensureMapping(m.services, name)
		removed, err := restrictKeys(s)
		if err := errors.Join(err, m.joinNetworks(name, s)); err != nil {
			return nil, fmt.Errorf("service %s: %w", name, err)
		}
		if len(removed) > 0 {
			m.addNote("service %s runs without its access to the host: %s", name, strings.Join(removed, ", "))
		}
		m.unpublishPorts(name, s)
		m.setLabels(s)
		s["logging"] = mapping{"driver": "json-file"} // the engine's default may send logs elsewhere
	}
	m.isolateImages(hasImage)
	return m, errors.Join(m.isolateNetworks(), m.isolateMounts())
}

func (m *model) addNote(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(m.notes, note) {
		m.notes = append(m.notes, note)
	}
}

func (m *model) setLabels(resource mapping) { resource["labels"] = labels(m.project, nil) }

// isolateImages keeps builds and pulls from overwriting the user's image tags.
func (m *model) isolateImages(hasImage func(name string) bool) {
	imageOf := func(s mapping) string { return strings.TrimSuffix(stringAt(s, "image"), ":latest") }
	built := make(map[string]bool)
	for name := range m.services {
		s := ensureMapping(m.services, name)
		if image := imageOf(s); image != "" && s["build"] != nil && (s["pull_policy"] == "build" || !hasImage(image)) {
			built[image] = true
		}
	}
	for name := range m.services {
		s := ensureMapping(m.services, name)
		switch image := imageOf(s); {
		case built[image]:
			s["image"], s["pull_policy"] = m.project+"-"+digest([]byte(image)), "never"
		case image != "" && hasImage(image):
			s["pull_policy"] = "never"
			delete(s, "build")
		}
		if build := lookup(s, "build"); build != nil {
			maps.DeleteFunc(build, func(key string, _ any) bool { return !containsWord(buildKeys, key) })
			m.setLabels(build)
			s["pull_policy"] = "build"
		}
	}
}
