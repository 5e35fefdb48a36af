package node

import (
	"errors"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// plainYAML rewords the YAML decoder's errors. They name Go types, which users do not know.
func plainYAML(err error) error {
	if errors.Is(err, io.EOF) {
		return errors.New("it is empty")
	}
	var wrong *yaml.TypeError
	if !errors.As(err, &wrong) {
		text := strings.TrimPrefix(err.Error(), "yaml: ")
		if strings.HasSuffix(text, "did not find expected node content") {
			text += ` (an IPv6 address needs quotes: "[::1]:9092")`
		}
		return errors.New(text)
	}
	unknown := regexp.MustCompile(`field (.+) not found in type \S+`)
	other := regexp.MustCompile("cannot unmarshal !!(\\w+)( `.*`)? into (.+)")
	said := make([]string, len(wrong.Errors))
	for i, e := range wrong.Errors {
		e = unknown.ReplaceAllString(e, "unknown key $1")
		said[i] = other.ReplaceAllStringFunc(e, func(s string) string {
			m := other.FindStringSubmatch(s)
			return "want " + wanted(m[3]) + ", not " + found(m[1]) + m[2]
		})
	}
	return errors.New(strings.Join(said, "; "))
}

// wanted describes a Go type in the words of the configuration.
func wanted(goType string) string {
	switch {
	case strings.HasPrefix(goType, "int"):
		return "a whole number"
	case goType == "string":
		return "text"
	case strings.HasPrefix(goType, "map["):
		return "options, each as name: value"
	case strings.HasPrefix(goType, "[]"):
		return "a list of nodes"
	}
	return "keys and values"
}

// found names a kind of YAML value.
func found(tag string) string {
	switch tag {
	case "str":
		return "the text"
	case "seq":
		return "a list"
	case "map":
		return "keys and values"
	case "int", "float":
		return "the number"
	case "bool":
		return "the boolean"
	}
	return "the value"
}
