package configfile

import (
	"cmp"
	"slices"
	"strings"
)

var (
	envLine      = lazyRegexp(`(?m)^[\t\p{Zs}]*(?:export +)?([\w.-]+)[ \t]*[=:][ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|(.*))`)
	envContent   = lazyRegexp(`(?m)^\s*(export +)?[A-Z][A-Z0-9_]* *=`)
	variableName = lazyRegexp(`^[A-Za-z_]\w*`)
	// Both placeholder patterns capture the name, the operator and the argument.
	shellPlaceholder  = lazyRegexp(`(?s)^(\w+)(?:(:?[-+?=])(.*))?$`)
	springPlaceholder = lazyRegexp(`(?s)^([^:]+)(?:(:)(.*))?$`)
)

func isEnvFile(src source) bool {
	return !isYAML(src) && (strings.Contains(src.name, ".env") || envContent.MatchString(src.text))
}

// parseEnvFile returns the variables of a .env file. A value may refer to earlier ones.
func (l *loader) parseEnvFile(src source) (all []entry) {
	x := expander{loader: l, values: map[string]Value{}}
	line, counted := 1, 0
	for _, m := range envLine.FindAllStringSubmatchIndex(src.text, -1) {
		line, counted = line+strings.Count(src.text[counted:m[0]], "\n"), m[0]
		group := func(i int) string { return src.text[max(m[2*i], 0):max(m[2*i+1], 0)] }
		v := Value{Text: strings.TrimSpace(group(2) + group(3) + commentPattern.ReplaceAllString(group(4), "")), At: src.at(line)}
		if group(3) == "" {
			v = x.expand(v)
		}
		all, x.values[group(1)] = append(all, entry{group(1), v}), v
	}
	return all
}

// inputVariables returns the variables of the .env files that the user gave. A variable on which
// they disagree is unresolved, as they may describe different deployments.
func (l *loader) inputVariables() (all []entry) {
	for _, src := range l.inputs {
		if !isEnvFile(src) {
			continue
		}
		earlier := all
		for _, e := range l.parseEnvFile(src) {
			if old, set := lookup(earlier, e.key); set && old.Text != e.Text {
				e.Text, e.Unresolved = "${"+e.key+"}", e.key+" (the .env files disagree)"
			}
			all = append(all, e)
		}
	}
	return all
}

type syntax int

const (
	shellSyntax  syntax = iota // $A, ${A}, ${A:-default} and the other forms of Compose
	springSyntax               // ${a.b} and ${a.b:default}; values are expanded recursively
)

// expander replaces placeholders with the values of variables. An unresolved placeholder stays in
// the text.
type expander struct {
	*loader
	syntax syntax
	values map[string]Value
	steps  int // replacements in the current value
}

func (l *loader) newExpander(s syntax, variables []entry) *expander {
	x := &expander{loader: l, syntax: s, values: map[string]Value{}}
	for _, e := range variables {
		x.values[x.canonicalName(e.key)] = e.Value
	}
	return x
}

func (l *loader) expandAll(entries []entry, s syntax, variables []entry) []entry {
	x, entries := l.newExpander(s, variables), slices.Clone(entries)
	for i := range entries {
		entries[i].Value = x.expand(entries[i].Value)
	}
	return entries
}

func (x *expander) canonicalName(name string) string {
	if x.syntax == springSyntax {
		return normalizeKey(name)
	}
	return name
}

func (x *expander) expand(v Value) Value {
	x.steps = 0
	text := x.replace(v.Text, &v)
	v.Text = strings.TrimSpace(text)
	return v
}

// replace expands text, and records unresolved placeholders and assumed defaults in v.
func (x *expander) replace(text string, v *Value) string {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, "$")
		b.WriteString(before)
		if !found {
			return b.String()
		}
		end, name := closingBrace(rest), variableName.FindString(rest)
		switch {
		case end > 0:
			b.WriteString(x.resolve(rest[1:end], v))
			text = rest[end+1:]
		case end < 0:
			return b.String() + "$" + rest
		case x.syntax == shellSyntax && name != "":
			b.WriteString(x.resolve(name, v))
			text = rest[len(name):]
		default:
			b.WriteByte('$')
			text = strings.TrimPrefix(rest, "$")
		}
	}
}

// closingBrace returns the index of the brace that closes the one at the start of text. It returns 0
// if text does not start with a brace, and -1 if that is not closed.
func closingBrace(text string) int {
	depth := 0
	for i, c := range text {
		switch c {
		case '{':
			depth++
		case '}':
			depth--
		}
		if depth <= 0 {
			return i
		}
	}
	return -1
}

func (x *expander) resolve(placeholder string, v *Value) string {
	const maxValueBytes = 4096 // limits the expansion of values that reference each other
	pattern := shellPlaceholder
	if x.syntax == springSyntax {
		pattern = springPlaceholder
	}
	m := pattern.FindStringSubmatch(placeholder)
	if m == nil {
		v.Unresolved = cmp.Or(v.Unresolved, "a placeholder")
		return "${}"
	}
	name, operator, argument := m[1], m[2], m[3]
	value, set := x.lookup(name, v.At)
	set = set && (value.Text != "" || len(operator) < 2) // ":-" treats an empty value as unset
	alternative := strings.HasSuffix(operator, "+")
	noDefault := operator == "" || strings.HasSuffix(operator, "?")
	if x.steps++; x.steps > maxDepth || len(value.Text) > maxValueBytes || !set && noDefault {
		v.Unresolved = cmp.Or(v.Unresolved, name)
		return "${" + name + "}"
	}
	if !set {
		value.Assumed = name
	}
	v.Unresolved, v.Assumed = cmp.Or(v.Unresolved, value.Unresolved), cmp.Or(v.Assumed, value.Assumed)
	switch {
	case set == alternative:
		return x.replace(argument, v)
	case x.syntax == springSyntax:
		return x.replace(value.Text, v)
	}
	return value.Text
}

// lookup returns a variable, and records that its line and its file have been used.
func (x *expander) lookup(name string, from Position) (Value, bool) {
	value, set := x.values[x.canonicalName(name)]
	if !set || value.At == from { // as in kafka.acks=${KAFKA_ACKS:1}
		return Value{}, false
	}
	x.consumed[value.At] = true
	if value.At.File != from.File {
		x.variableSources[value.At.File] = true
	}
	return value, true
}
