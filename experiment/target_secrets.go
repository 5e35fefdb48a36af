// The secrets in a target file. They are hidden and revealed in its parsed values, so that quotes,
// escapes and indentation are no part of them.

package experiment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/textfile"
	"github.com/assay-project/assay/internal/files/yamlfile"
	"github.com/assay-project/assay/internal/output/secret"
)

// targetFileSecret names the placeholder of a secret that has no key of its own.
const targetFileSecret = "target-file"

// hideTargetSecrets replaces the secrets in a spec's target file, which must remain valid for later checks.
func (c Catalog) hideTargetSecrets(s *Spec) error {
	if s.TargetFile == nil || c.ParseTarget == nil {
		return nil
	}
	hidden, err := hideInYAML(c.secrets, s.TargetFile.Text)
	if err == nil && !bytes.Equal(hidden, s.TargetFile.Text) {
		s.TargetFile = &target.UserFile{Path: s.TargetFile.Path, Text: hidden}
		_, err = c.ParseTarget(*s.TargetFile, false)
	}
	if err != nil {
		return fmt.Errorf("%s has a value that looks like a secret, and cannot be saved without it: rename its key (%w)", s.Target, err)
	}
	return nil
}

// hideInYAML returns a document with placeholders, or the same bytes if it has no secret.
func hideInYAML(secrets *secret.Set, source []byte) ([]byte, error) {
	text := string(textfile.Decode(source, nil))
	root, err := yamlfile.Document(text)
	if err != nil {
		return nil, err
	}
	before := yamlValues(root)
	nodes := yamlNodes(root)
	for _, n := range nodes {
		hideChildren(secrets, n)
	}
	for _, n := range nodes {
		if n.Kind == yaml.ScalarNode {
			setYAMLValue(n, secrets.HideText(targetFileSecret, n.Value))
		}
	}
	if slices.Equal(before, yamlValues(root)) && !hasSecretComment(text) {
		return source, nil
	}
	return encodeYAML(root)
}

func hasSecretComment(text string) bool {
	for line := range strings.Lines(text) {
		if _, comment, _ := strings.Cut(line, "#"); new(secret.Set).HideText(targetFileSecret, comment) != comment {
			return true
		}
	}
	return false
}

// hideChildren hides the values that their key or the preceding word shows to be secrets.
func hideChildren(secrets *secret.Set, n *yaml.Node) {
	children := mapSlice(n.Content, func(child *yaml.Node) *yaml.Node { return cmp.Or(child.Alias, child) })
	if n.Kind == yaml.SequenceNode {
		words := secrets.HideTemplates(targetFileSecret, mapSlice(children, func(child *yaml.Node) string { return child.Value }))
		for i, word := range words {
			setYAMLValue(children[i], word)
		}
		return
	}
	for pair := range slices.Chunk(children, 2) {
		key, value := pair[0].Value, pair[1]
		if literal, _, _ := strings.Cut(value.Value, "{{"); secret.IsName(key) && literal != "" {
			setYAMLValue(value, secrets.HideOption(key, literal)+value.Value[len(literal):])
		}
	}
}

// revealTargetFile returns a target file with the values of its placeholders.
func (c Catalog) revealTargetFile(f target.UserFile) target.UserFile {
	text := string(textfile.Decode(f.Text, nil))
	expanded := c.secrets.Expand(text)
	if expanded == text {
		return f
	}
	root, err := yamlfile.Document(text)
	if err != nil { // the caller's parser reports it
		return f
	}
	for _, n := range yamlNodes(root) {
		setYAMLValue(n, c.secrets.Expand(n.Value))
	}
	// Unless a value needs quotes, keep the layout, because errors refer to its lines.
	if plain, err := yamlfile.Document(expanded); err == nil && slices.Equal(yamlValues(plain), yamlValues(root)) {
		f.Text = []byte(expanded)
	} else if encoded, err := encodeYAML(root); err == nil {
		f.Text = encoded
	}
	return f
}

// yamlNodes returns a node and all nodes below it.
func yamlNodes(root *yaml.Node) []*yaml.Node {
	all := []*yaml.Node{root}
	for i := 0; i < len(all); i++ {
		all = append(all, all[i].Content...)
	}
	return all
}

func yamlValues(root *yaml.Node) []string {
	return mapSlice(yamlNodes(root), func(n *yaml.Node) string { return n.Value })
}

func setYAMLValue(n *yaml.Node, value string) {
	if n.Value != value {
		n.Value, n.Tag = value, "!!str"
	}
}

// encodeYAML omits the comments, which can have secrets too.
func encodeYAML(root *yaml.Node) ([]byte, error) {
	for _, n := range yamlNodes(root) {
		n.HeadComment, n.LineComment, n.FootComment = "", "", ""
		// The library changes the value of a folded block, and of a block that starts with white space.
		switch isBlock := n.Style&(yaml.FoldedStyle|yaml.LiteralStyle) != 0 || strings.Contains(n.Value, "\n"); {
		case isBlock && strings.TrimLeft(n.Value, " \t\n") != n.Value:
			n.Style = yaml.DoubleQuotedStyle
		case isBlock:
			n.Style = yaml.LiteralStyle
		}
	}
	var b bytes.Buffer
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(root), encoder.Close())
	return b.Bytes(), err
}
