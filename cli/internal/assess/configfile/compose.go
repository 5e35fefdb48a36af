package configfile

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

var composeSection = lazyRegexp(`^(version|name|include|services|networks|volumes|configs|secrets|x-.*)$`)

// composeServices returns the services of a Compose file. Version 1 has them at the top level.
func composeServices(doc *node) []*node {
	hasUnknownSection := slices.ContainsFunc(doc.fields, func(f *node) bool { return !composeSection.MatchString(f.key) })
	if all := doc.get("services").children(); all != nil && (!hasUnknownSection || slices.ContainsFunc(all, isComplete)) {
		return all
	}
	if slices.ContainsFunc(doc.fields, func(f *node) bool { return !isComplete(f) }) ||
		!slices.ContainsFunc(doc.fields, func(f *node) bool { return f.get("environment") != nil }) {
		return nil
	}
	return doc.fields
}

// isComplete reports whether a service can run without another file.
func isComplete(service *node) bool {
	return service.text("image") != "" || service.get("build") != nil || service.get("extends") != nil
}

// overridesService reports whether override modifies base, rather than being a separate deployment
// with the same service name.
func overridesService(override, base *node) bool {
	partial := func(n *node) bool { return !isComplete(n) || strings.Contains(filepath.Base(n.At.File), "override") }
	return override.key == base.key && partial(override) && !partial(base)
}

// readCompose reads all services. Each override is applied to its base separately, because two
// overrides may be for different deployments.
func (l *loader) readCompose() {
	var all []*node
	var gaps []Gap
	for _, doc := range l.compose {
		all = append(all, l.projectServices(doc, &gaps)...)
	}
	for _, service := range all {
		if slices.ContainsFunc(all, func(base *node) bool { return overridesService(service, base) }) {
			continue
		}
		overrides := slices.DeleteFunc(slices.Clone(all), func(override *node) bool {
			return !overridesService(override, service)
		})
		if len(overrides) == 0 {
			l.addService(slices.Concat(gaps, l.unreadOverrideGaps(service)), service)
		}
		for _, override := range overrides {
			l.addService(gaps, service, override)
		}
	}
}

// projectServices returns the services of a Compose file and of the files that it includes.
func (l *loader) projectServices(doc *node, gaps *[]Gap) []*node {
	all := slices.Clone(composeServices(doc))
	for _, volume := range doc.get("volumes").children() {
		if kind := volume.text("driver_opts", "type"); kind == "tmpfs" || kind == "ramfs" ||
			inHostMemory(volume.text("driver_opts", "device")) {
			l.tmpfsVolumes[volume.key] = true
		}
	}
	for _, include := range doc.get("include").list() {
		for _, file := range cmp.Or(include.get("path"), include).list() {
			src, ok := l.include(file.At, file.Text)
			if !ok {
				*gaps = append(*gaps, Gap{"include", file.Text, file.At})
			} else if !src.isAmong(l.inputs) {
				for _, included := range l.parseYAML(src) {
					all = append(all, l.projectServices(included, gaps)...)
				}
			}
		}
	}
	return all
}

// unreadOverrideGaps returns a Gap, which records an unread source of settings, if Compose applies
// an override file that the user did not give.
func (l *loader) unreadOverrideGaps(service *node) []Gap {
	stem := strings.TrimSuffix(filepath.Base(service.At.File), filepath.Ext(service.At.File))
	for _, name := range []string{stem + ".override.yml", stem + ".override.yaml"} {
		if src, ok := l.open(service.At, name); ok && l.findService(src, service.key) != nil {
			return []Gap{{"the override file", name, service.At}}
		}
	}
	return nil
}

func (l *loader) findService(src source, name string) *node {
	for _, doc := range l.parseYAML(src) {
		if service := cmp.Or(doc.get("services"), doc).get(name); service != nil {
			return service
		}
	}
	return nil
}

// service accumulates the layers of a Compose service: the service that it extends, its own
// definition, and an override file.
type service struct {
	container
	variables        *expander
	fromFiles        []entry
	entrypoint, args *node
	hostname         string // empty if Docker chooses it
}

func (l *loader) addService(gaps []Gap, layers ...*node) {
	var variables []entry
	if src, ok := l.open(layers[0].At, ".env"); ok {
		variables = l.parseEnvFile(src)
	}
	s := &service{variables: l.newExpander(shellSyntax, append(variables, l.inputVariables()...))}
	s.Gaps, s.root, s.complete = slices.Clone(gaps), containerLayer, isComplete(layers[0])
	for _, layer := range layers {
		s.Name, s.At, s.Files = layer.key, layer.At, append(s.Files, layer.At.File)
		l.applyService(s, layer)
	}
	if s.derivedSettings == nil {
		s.derivedSettings = []entry{newEntry(KeyInstances, "1", s.At)}
	}
	if s.hostname == "" || strings.Contains(s.hostname, expressionMark) { // Swarm's templates name the task
		s.instanceVariables = []string{hostnameVariable}
	}
	s.env, s.command = append(s.fromFiles, s.env...), commandWords(s.entrypoint, s.args)
	l.addContainer(&s.container)
}

func (l *loader) applyService(s *service, layer *node) {
	layer = s.variables.interpolate(layer)
	if extends := layer.get("extends"); extends != nil {
		name := cmp.Or(extends.text("service"), extends.Text)
		src, _ := l.open(extends.At, cmp.Or(extends.text("file"), filepath.Base(extends.At.File)))
		if base := l.findService(src, name); base != nil {
			l.applyService(s, base)
		} else {
			s.Gaps = append(s.Gaps, Gap{"the extended service", name, extends.At})
		}
	}
	if image := layer.get("image"); image != nil {
		s.image = image.Value
	}
	s.entrypoint, s.args = cmp.Or(layer.get("entrypoint"), s.entrypoint), cmp.Or(layer.get("command"), s.args)
	s.derivedSettings = append(s.derivedSettings,
		cmp.Or(layer.get("deploy", "replicas"), layer.get("scale")).asEntry(KeyInstances)...)
	for _, file := range layer.get("env_file").list() {
		name := cmp.Or(file.text("path"), file.Text)
		if src, ok := l.include(file.At, name); ok {
			s.fromFiles = append(s.fromFiles, l.parseEnvFile(src)...)
		} else {
			s.Gaps = append(s.Gaps, Gap{"env_file", name, file.At})
		}
	}
	if env := layer.get("environment"); env != nil {
		s.setEnvironment(env)
	}
	if volumes := layer.get("volumes"); volumes != nil && volumes.replaces {
		s.mounts = slices.DeleteFunc(s.mounts, func(m mount) bool { return m.open != nil })
	}
	s.mounts = append(s.mounts, l.composeMounts(layer)...)
	s.hostname = cmp.Or(layer.text("hostname"), s.hostname)
	if layer.text("network_mode") == "host" || layer.text("uts") == "host" {
		s.hostname = cmp.Or(s.hostname, "host")
	}
	s.user, s.workDir = cmp.Or(layer.text("user"), s.user), cmp.Or(layer.text("working_dir"), s.workDir)
}

func (s *service) setEnvironment(env *node) {
	if env.replaces {
		s.env = nil
	}
	for _, n := range slices.Concat(env.fields, env.items) {
		e, hasValue := n.entry, n.scalar
		if e.key == "" {
			e, hasValue = parseAssignment(n.Value), strings.Contains(n.Text, "=")
		}
		if !hasValue && n.replaces {
			s.env = slices.DeleteFunc(s.env, func(old entry) bool { return old.key == e.key })
			continue
		}
		if !hasValue { // passed through from the shell
			e.Value = s.variables.expand(Value{Text: "${" + e.key + "}", At: e.At})
		}
		s.env = append(s.env, e)
	}
}

// interpolate returns a copy of n with all values expanded.
func (x *expander) interpolate(n *node) *node {
	c := *n
	c.Value, c.literal = x.expand(n.Value), x.expand(Value{Text: n.literal, At: n.At}).Text
	c.fields, c.items = nil, nil
	for _, f := range n.fields {
		c.fields = append(c.fields, x.interpolate(f))
	}
	for _, item := range n.items {
		c.items = append(c.items, x.interpolate(item))
	}
	return &c
}
