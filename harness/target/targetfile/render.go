package targetfile

import (
	"fmt"
	"net"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/operator"
	"github.com/assay-project/assay/internal/files/usertemplate"
	"github.com/assay-project/assay/internal/output/secret"
)

// renderer renders the templates of one node, and keeps the first error.
type renderer struct {
	values   map[string]any
	expander *usertemplate.Expander
	err      error

	secrets   *secret.Set       // may be nil
	variables map[string]string // those that the latest template has read; empty without secrets
}

func (c *cluster) newRenderer(id harness.NodeID, start operator.Start, data, config string) *renderer {
	var brokers []any
	for _, n := range c.brokers {
		brokers = append(brokers, c.nodeValues(n))
	}
	auxiliary := make(map[string]any)
	for name := range c.Auxiliary {
		auxiliary[name] = c.nodeValues(harness.NodeID(name))
	}
	v := c.nodeValues(id)
	v["nodes"], v["auxiliary"] = brokers, auxiliary
	v["leader"], v["follower"] = c.nodeValues(start.Leader), id != start.Leader
	v["empty"], v["bootstrap"], v["join"] = start.Empty, start.Bootstrap, false
	if start.Join != "" {
		v["join"] = c.nodeValues(start.Join)
	}
	v["data"], v["config"], v["dir"] = data, config, filepath.Dir(c.path)
	v["options"], v["secret"] = c.config.Options, c.secret
	if c.Version.text != "" {
		v["version"] = c.config.ForNode(id).Options[target.OptVersion]
	}
	r := &renderer{values: v, expander: newExpander()}
	if secrets := c.config.Secrets; secrets != nil {
		secrets.Add(c.secret)
		r.reportVariablesTo(secrets)
	}
	return r
}

// reportVariablesTo makes a secret of each environment variable that a template reads.
func (r *renderer) reportVariablesTo(secrets *secret.Set) {
	r.secrets, r.variables = secrets, make(map[string]string)
	r.expander.Funcs["env"] = func(name string) (string, error) {
		value, err := lookupEnv(name)
		secrets.AddVariable(name, value)
		r.variables[name] = value
		return value, err
	}
}

// track returns the words or the file that the latest template has produced, and records which variables are in them.
func (r *renderer) track(rendered ...string) []string {
	for name, value := range r.variables {
		r.secrets.AddVariable(name, value, rendered...)
	}
	return rendered
}

// nodeValues returns the template values that identify a node.
func (c *cluster) nodeValues(id harness.NodeID) map[string]any {
	host, _, _ := net.SplitHostPort(c.place.Addr(id, c.system.PortsOf(id)[0].Name)) // empty until the environment has started
	v := map[string]any{"name": string(id), "host": host, "ports": c.portNumbers(id), "observer": slices.Contains(c.operator.Observers, id)}
	if i := slices.Index(c.brokers, id); i >= 0 {
		v["index"], v["id"] = i, strings.TrimPrefix(string(id), "n")
	}
	return v
}

func (c *cluster) portNumbers(id harness.NodeID) map[string]int {
	numbers := make(map[string]int)
	for _, p := range c.system.PortsOf(id) {
		numbers[p.Name] = p.Number
	}
	return numbers
}

// templateError extracts the line, the expression and the problem from an error of text/template.
var templateError = regexp.MustCompile(`(?s)^template: value:(\d+)(?::\d+)?: (?:executing ".*?" (at <.*?>: )(?:error calling \w+: )?)?(.*)`)

func (r *renderer) render(s scalar) string {
	if r.err != nil {
		return ""
	}
	clear(r.variables)
	out, err := r.expander.Expand("value", s.text, r.values)
	if err != nil {
		message := err.Error()
		if m := templateError.FindStringSubmatch(message); m != nil {
			line, _ := strconv.Atoi(m[1]) // the pattern matches only digits
			s.line, message = s.line+line-1, m[2]+m[3]
		}
		if strings.Contains(message, ".join.") && r.values["join"] == false {
			message += " (.join is set only while a node joins with an empty disk: use {{if .join}})"
		}
		r.err = s.errorf("invalid template: %s", message)
	}
	return out
}

func lookupEnv(name string) (string, error) {
	value, ok := os.LookupEnv(name)
	if !ok {
		return "", fmt.Errorf("the environment variable %s is not set", name)
	}
	return value, nil
}

func (r *renderer) args(c command) (all []string) {
	for _, arg := range c.args {
		text := r.render(arg)
		if !c.split {
			all = append(all, r.track(text)...)
			continue
		}
		if strings.ContainsAny(text, `"'`) && r.err == nil {
			r.err = arg.errorf("no shell interprets the quotes in this command: write it as a list of arguments")
		}
		for _, value := range r.variables {
			r.secrets.AddArguments(text, value)
		}
		all = append(all, r.track(strings.Fields(text)...)...)
	}
	return all
}

func (r *renderer) command(c command) []string {
	if !c.isGiven() {
		return nil
	}
	return slices.Insert(r.args(c), 0, c.program.text)
}

func (r *renderer) env(variables map[string]scalar) (all []string) {
	for _, name := range sortedKeys(variables) {
		all = append(all, r.track(name+"="+r.render(variables[name]))...)
	}
	return all
}

func (r *renderer) files(templates map[string]scalar, dir string) map[string][]byte {
	all := make(map[string][]byte)
	for _, name := range sortedKeys(templates) {
		content := r.render(templates[name])
		r.track(content)
		all[path.Join(dir, name)] = []byte(content)
	}
	return all
}
