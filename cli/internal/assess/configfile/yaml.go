package configfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/internal/files/yamlfile"
)

const templateExpression = "a template expression"

// node is a YAML value with aliases and merge keys resolved. Its methods accept nil, which is an
// absent value.
type node struct {
	entry            // the key is empty for a list item, and the position is that of the key
	fields   []*node // set for a map
	items    []*node // set for a list
	scalar   bool    // false for null
	literal  string  // the untrimmed text of a block scalar, which starts on the next line
	replaces bool    // Compose's !override or !reset
}

// parseYAML returns the documents of a source.
func (l *loader) parseYAML(src source) (docs []*node) {
	c := converter{loader: l, src: src}
	// Maven replaces @name@ before Spring parses the file.
	text := mavenPlaceholder.ReplaceAllString(src.text, `$1"$2"`)
	roots, err := yamlfile.Documents(text)
	yamlErr, located := errors.AsType[*yamlfile.Error](err)
	switch {
	case l.err != nil:
	case err == nil:
		for _, root := range roots {
			docs = append(docs, c.convert(root))
		}
	case !located:
		l.err = fmt.Errorf("%s: %w", src.path, err)
	case !yamlErr.Syntax:
		l.fail(src.at(yamlErr.Line), "%s", yamlErr.Problem)
	default:
		l.err = fmt.Errorf("%s is not valid YAML: line %d: %s", src.path, src.at(yamlErr.Line).Line, yamlErr.Problem)
		if strings.Contains(text, "{{") || strings.Contains(text, expressionMark) {
			l.err = fmt.Errorf("%w. If it is a template, give the values file, or the output of helm template", l.err)
		}
	}
	return docs
}

// converter turns the YAML library's syntax tree for one file into nodes.
type converter struct {
	*loader
	src source
}

func (c *converter) convert(y *yaml.Node) *node {
	n := &node{entry: newEntry("", "", c.src.at(y.Line)), replaces: y.Tag == "!override" || y.Tag == "!reset"}
	switch {
	case y.Tag == "!!null" || y.Tag == "!reset":
	case y.Kind == yaml.AliasNode:
		c.consumed[c.src.at(y.Alias.Line)] = true
		return c.convert(y.Alias)
	case y.Kind == yaml.ScalarNode:
		n.Text, n.scalar = strings.TrimSpace(y.Value), true
		if y.Style&yaml.LiteralStyle != 0 {
			n.literal = y.Value
		}
	case y.Kind == yaml.SequenceNode:
		for _, item := range y.Content {
			n.items = append(n.items, c.convert(item))
		}
	case len(y.Content) > 0 && y.Content[0].Kind == yaml.MappingNode: // {{ .Values.x }}
		n.Text, n.Unresolved, n.scalar = "{{}}", templateExpression, true
	default:
		n.fields = c.fields(y)
	}
	return n
}

// fields returns the fields of a map, without those that others override.
func (c *converter) fields(y *yaml.Node) []*node {
	var merged, explicit []*node
	for pair := range slices.Chunk(y.Content, 2) {
		value := c.convert(pair[1])
		if pair[0].Tag != "!!merge" {
			value.key, value.At = pair[0].Value, c.src.at(pair[0].Line)
			explicit = append(explicit, value)
			continue
		}
		for _, base := range slices.Backward(value.list()) {
			merged = append(merged, base.fields...)
		}
	}
	all, winner := slices.Concat(merged, explicit), map[string]*node{}
	for _, f := range all {
		if old := winner[f.key]; old != nil {
			c.consumed[old.At] = true
		}
		winner[f.key] = f
	}
	return slices.DeleteFunc(all, func(f *node) bool { return winner[f.key] != f })
}

func (n *node) children() []*node {
	if n == nil {
		return nil
	}
	return n.fields
}

func (n *node) get(path ...string) *node {
	for _, key := range path {
		i := slices.IndexFunc(n.children(), func(f *node) bool { return f.key == key })
		if i < 0 {
			return nil
		}
		n = n.fields[i]
	}
	return n
}

func (n *node) text(path ...string) string { return cmp.Or(n.get(path...), &node{}).Text }

// list returns the items of a list. Any other value that is not empty is a list of one.
func (n *node) list() []*node {
	switch {
	case n == nil:
		return nil
	case n.scalar || n.fields != nil:
		return []*node{n}
	}
	return n.items
}

// asEntry returns a single entry with the given key if n is a non-empty scalar, and otherwise nil.
func (n *node) asEntry(key string) []entry {
	if n.text() == "" {
		return nil
	}
	return []entry{{key, n.Value}}
}

// flatten returns all scalars below n, with their paths joined by dots and appended to prefix.
func (n *node) flatten(prefix string) (all []entry) {
	if n == nil {
		return nil
	}
	key := strings.TrimSuffix(prefix, ".")
	if n.scalar {
		return []entry{{key, n.Value}}
	}
	for _, f := range n.fields {
		all = append(all, f.flatten(prefix+f.key+".")...)
	}
	var texts []string
	for i, item := range n.items {
		if item.scalar {
			texts = append(texts, item.Text)
		} else {
			all = append(all, item.flatten(prefix+strconv.Itoa(i)+".")...)
		}
	}
	if texts != nil {
		all = append(all, newEntry(key, strings.Join(texts, ","), n.At))
	}
	return all
}

// asEmbeddedFile returns a source whose content is the text of a scalar.
func (n *node) asEmbeddedFile() source {
	if n.literal != "" {
		return source{path: n.At.File, name: n.key, text: n.literal, offset: n.At.Line}
	}
	return source{path: n.At.File, name: n.key, text: n.Text, offset: n.At.Line - 1, inline: true}
}

// settings returns settings that are written as a map, as properties or as a list of either.
func (n *node) settings() (all []entry) {
	for _, item := range n.list() {
		if item.scalar {
			all = append(all, parseProperties(item.asEmbeddedFile())...)
		} else {
			all = append(all, item.flatten("")...)
		}
	}
	return all
}

// overlay merges maps recursively, as Helm does. Any other value of top replaces that of base.
func overlay(base, top *node) *node {
	if base.children() == nil || top.fields == nil {
		return top
	}
	merged := *top
	merged.fields = slices.DeleteFunc(slices.Clone(base.fields), func(f *node) bool { return top.get(f.key) != nil })
	for _, f := range top.fields {
		merged.fields = append(merged.fields, overlay(base.get(f.key), f))
	}
	return &merged
}

// size returns the number of values in n, including itself.
func (n *node) size() int {
	total := 1
	for _, child := range slices.Concat(n.fields, n.items) {
		total += child.size()
	}
	return total
}
