package targetfile

import (
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target"
)

// node describes how the brokers, or one auxiliary node, start.
type node struct {
	Command    command
	Format     format
	Rejoin     command
	Image      scalar
	Data       scalar
	User       scalar
	StopSignal scalar `yaml:"stop-signal"`
	Ports      map[string]scalar
	Env        map[string]scalar
	Files      map[string]scalar
	Writable   []scalar
	Ready      struct{ Port, HTTP, Timeout scalar }
}

// templateText returns all of the node's templates.
func (n *node) templateText() string {
	all := slices.Concat(n.Command.args, n.Format.bootstrap.args, n.Format.join.args, n.Rejoin.args,
		slices.Collect(maps.Values(n.Env)), slices.Collect(maps.Values(n.Files)))
	var text strings.Builder
	for _, template := range all {
		text.WriteString(template.text + "\n")
	}
	return text.String()
}

// uses reports whether an action in the node's templates refers to a top-level value.
func (n *node) uses(value string) bool {
	return regexp.MustCompile(`\{\{(?:[^}]*[\s(|$=])?\.` + value + `\b`).MatchString(n.templateText())
}

// dataDir returns the data directory in the node's image.
func (n *node) dataDir() string { return path.Clean(cmp.Or(n.Data.text, "/data")) }

var (
	plainName  = regexp.MustCompile(`^[a-z][a-z0-9-]{0,39}$`)
	brokerName = regexp.MustCompile(`^n[0-9]+$`)
	secretName = regexp.MustCompile(`(?i)(password|passwd|[_.-]pass|secret|token|(secret|access|api|license)[_.-]?key)$`)
)

const literalSecretFormat = `%s must not be a literal in a target file: use {{.secret}} or {{env "NAME"}} in a template`

// readCluster validates the cluster's size, timeouts and nodes.
func (d *definition) readCluster() (err error) {
	if d.Nodes.text != "" {
		if d.size, err = d.Nodes.parseInt("nodes", maxNodes); err != nil {
			return err
		}
		d.mode.Sizes = []int{d.size}
	}
	if d.electionTimeout, err = d.Election.parseDuration(); err != nil {
		return err
	}
	if err := d.readNode("the broker", d.Broker); err != nil {
		return err
	}
	for _, name := range sortedKeys(d.Auxiliary) {
		n := d.Auxiliary[name]
		switch {
		case !plainName.MatchString(name) || brokerName.MatchString(name):
			return n.position().errorf("invalid auxiliary node name %q (want a-z, 0-9 and -, and no broker name such as n1)", name)
		case len(n.Ports) == 0:
			return n.position().errorf("auxiliary node %s needs a port, to detect when it is up", name)
		case n.Format.isByRole || n.Rejoin.isGiven():
			return n.position().errorf("auxiliary node %s has no peers, so it takes one format command and no rejoin", name)
		}
		if err := d.readNode("auxiliary node "+name, n); err != nil {
			return err
		}
	}
	return nil
}

// position returns a value at which to report an error about the whole node.
func (n *node) position() *scalar {
	pos := cmp.Or(n.Command.program, n.Image)
	for _, name := range sortedKeys(n.Ports) {
		pos = cmp.Or(pos, n.Ports[name])
	}
	return &pos
}

func (d *definition) readNode(label string, n node) error {
	switch {
	case n.Command.program.text == "" && n.Image.text == "":
		return n.position().errorf("%s needs a command or an image", label)
	case n.Data.text != "" && (!path.IsAbs(n.Data.text) || path.Clean(n.Data.text) == "/"):
		return n.Data.errorf("data is %q (want a directory in the image, such as /var/lib/broker)", n.Data.text)
	case n.Ready.HTTP.text != "" && !strings.HasPrefix(n.Ready.HTTP.text, "/"):
		return n.Ready.HTTP.errorf("http is %q (want a path, such as /health)", n.Ready.HTTP.text)
	}
	if err := target.CheckStopSignal(n.StopSignal.text); err != nil {
		return n.StopSignal.errorf("%w", err)
	}
	for _, name := range sortedKeys(n.Files) {
		content := n.Files[name]
		if !filepath.IsLocal(name) {
			return content.errorf("file %q is outside the node's directory (want a relative path)", name)
		}
	}
	for _, name := range sortedKeys(n.Env) {
		value := n.Env[name]
		harmless := slices.Contains([]string{"", "yes", "no", "true", "false", "0", "1"}, value.text)
		if secretName.MatchString(name) && !harmless && !strings.Contains(value.text, "{{") {
			return value.errorf(literalSecretFormat, name)
		}
	}
	timeout, err := n.Ready.Timeout.parseDuration()
	d.startTimeout = max(d.startTimeout, timeout)
	return err
}

// ports merges a node's ports with the protocol's default ports. The readiness port comes first.
func (n *node) ports(defaults []target.Port) ([]target.Port, error) {
	var all []target.Port
	for _, p := range defaults {
		if _, replaced := n.Ports[p.Name]; !replaced {
			all = append(all, p)
		}
	}
	for _, name := range sortedKeys(n.Ports) {
		value := n.Ports[name]
		number, err := value.parseInt("port "+name, 65535)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(p target.Port) bool { return p.Number == number }); i >= 0 {
			return nil, value.errorf("port %d already has the name %s", number, all[i].Name)
		}
		all = append(all, target.Port{Name: name, Number: number})
	}
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = p.Name
	}
	switch i := slices.Index(names, cmp.Or(n.Ready.Port.text, portClient)); {
	case i >= 0:
		all[0], all[i] = all[i], all[0]
	case n.Ready.Port.text != "":
		return nil, n.Ready.Port.unknownValueError("port", names)
	}
	return all, nil
}
