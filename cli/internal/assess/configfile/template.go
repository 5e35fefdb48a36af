// This file renders templates without their variables: Jinja, Go and Helm, ERB and EPP, Handlebars,
// FreeMarker and Terraform. An expression becomes a placeholder, and the caller chooses the branch of
// each condition. Rendering keeps line numbers.

package configfile

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

const (
	// expressionMark replaces an expression. It is a valid key or unquoted value in every format.
	expressionMark = "<%%>"
	maxOpenerBytes = 16
	maxTags        = 10_000
)

var (
	templateSuffix = lazyRegexp(`(?i)\.(j2|jinja2?|erb|epp|tpl|tmpl|gotmpl|ctmpl|tftpl|template|hbs|mustache|ftl)$`)
	tagStart       = lazyRegexp(`^(\{\{\{?|\{%|\{#[\s-]|<%|%\{[~ ]*(end)?(if|else|for)\b|</?#(if|else|list))`)
	tagDelimiters  = lazyRegexp(`^(\{\{\{?|\{%|<%|%\{|<#?)[-+~]?\s*|\s*[-+~]?(\}?\}\}|%\}|%>|\}|>)$`)

	openingTag = lazyRegexp(`^(if|unless|for|range|case|while|list|macro|define)\b|^[#^]\w|(\bdo|\{)(\s*\|.*\|)?$`)
	elseIfTag  = lazyRegexp(`^\}?\s*(elif|elsif|elseif|else\s+(if|with)|when)\b`)
	elseTag    = lazyRegexp(`^\}?\s*else\b`)
	closingTag = lazyRegexp(`^(end(if|for|macro)?$|end\.|\}$|/#?\w)`)
	goBlockTag = lazyRegexp(`^(with|block)\s`)
	includeTag = lazyRegexp(`^(include|extends)\b`)
	// silentTag matches comments, assignments, and Ansible's header comment.
	silentTag = lazyRegexp(`^(/\*|!|\$\w+\s*:?=|ansible_managed\b)|\|\s*comment\b`)
	indentTag = lazyRegexp(`\|\s*n?indent[ (]+(\d{1,3})\b`)
)

// tagScanner finds the tags of a text from left to right, in linear time.
type tagScanner struct {
	text  string
	found map[string]int // the result of the last search for each delimiter
}

// index returns the position of the first delimiter at or after from, or the length of the text.
func (s *tagScanner) index(delimiter string, from int) int {
	if s.found[delimiter] < from {
		before, _, _ := strings.Cut(s.text[from:], delimiter)
		s.found[delimiter] = from + len(before)
	}
	return s.found[delimiter]
}

// next returns the bounds of the first tag at or after from. Only a tag that starts its line may span
// lines, so that the characters of two passwords cannot enclose the settings between them.
func (s *tagScanner) next(from int) (start, end int, found bool) {
	for start = from; ; start++ {
		i := strings.IndexAny(s.text[start:], "{<%")
		if i < 0 {
			return 0, 0, false
		}
		start += i
		opener := tagStart.FindString(s.text[start:min(len(s.text), start+maxOpenerBytes)])
		if opener == "" {
			continue
		}
		limit := len(s.text)
		if before := strings.TrimRight(s.text[:start], " \t"); before != "" && !strings.HasSuffix(before, "\n") {
			limit = s.index("\n", start)
		}
		closer := tagCloser(opener)
		if at := s.index(closer, start+len(opener)); at < limit {
			return start, at + len(closer), true
		}
	}
}

func tagCloser(opener string) string {
	switch opener[:2] {
	case "{{":
		return strings.Repeat("}", len(opener))
	case "{%", "{#":
		return opener[1:2] + "}"
	case "<%":
		return "%>"
	case "%{":
		return "}"
	}
	return ">"
}

type tokenKind int

const (
	literalToken    tokenKind = iota
	expressionToken           // prints unknown text
	silentToken               // prints nothing
	openingToken              // starts a condition or a loop
	elseIfToken
	elseToken
	closingToken
)

func classifyTag(tag, body string) tokenKind {
	mayPrint := strings.HasPrefix(tag, "{{")
	switch {
	case strings.HasPrefix(tag, "{#"), strings.HasPrefix(tag, "<%#"):
		return silentToken
	case strings.HasPrefix(tag, "<%="), strings.HasPrefix(tag, "{%") && includeTag.MatchString(body):
		return expressionToken
	case mayPrint && silentTag.MatchString(body):
		return silentToken
	case elseIfTag.MatchString(body):
		return elseIfToken
	case elseTag.MatchString(body):
		return elseToken
	case closingTag.MatchString(body):
		return closingToken
	case openingTag.MatchString(body) && !isJinjaVariable(tag, body), mayPrint && goBlockTag.MatchString(body):
		return openingToken
	case mayPrint:
		return expressionToken
	}
	return silentToken
}

var goOpeningTag = lazyRegexp(`^(if|range|define)[\s(]|^[#^]`)

// isJinjaVariable reports whether a tag such as {{ list | join }} only starts like a statement.
func isJinjaVariable(tag, body string) bool {
	return strings.HasPrefix(tag, "{{") && !goOpeningTag.MatchString(body)
}

// branch is one branch of a condition. A loop is a condition whose body is present or absent.
type branch struct {
	condition string // the text of the opening tag; equal conditions take the same branch
	index     int
	enclosing *branch
}

// token is a piece of a template.
type token struct {
	kind   tokenKind
	text   string
	within *branch // nil outside all conditions
}

// template is a file that was split into tokens. A file without tags is a single token.
type template struct {
	source
	tokens   []token
	branches []*branch
	last     map[string]int // the index of each condition's last branch, which may be an implicit else
}

// parseTemplate accepts any text with up to maxTags tags. It ignores a tag that closes nothing, and
// extends an unclosed condition to the end of the file.
func parseTemplate(src source) (*template, error) {
	src.name = templateSuffix.ReplaceAllString(src.name, "")
	t := &template{source: src, last: map[string]int{}}
	var current *branch
	enter := func(b branch, isElse bool) {
		current, t.branches = &b, append(t.branches, &b)
		last := b.index + 1
		if isElse {
			last = b.index
		}
		t.last[b.condition] = max(t.last[b.condition], last)
	}
	position, scanner := 0, tagScanner{src.text, map[string]int{}}
	for len(t.tokens) <= 2*maxTags {
		start, end, found := scanner.next(position)
		if !found {
			t.tokens = append(t.tokens, token{literalToken, src.text[position:], current})
			return t, nil
		}
		tag := src.text[start:end]
		body := tagDelimiters.ReplaceAllString(tag, "")
		kind := classifyTag(tag, body)
		t.tokens = append(t.tokens, token{literalToken, src.text[position:start], current}, token{kind, tag, current})
		position = end
		switch {
		case kind == openingToken:
			enter(branch{condition: body, enclosing: current}, false)
		case current == nil:
		case kind == elseIfToken || kind == elseToken:
			enter(branch{current.condition, current.index + 1, current.enclosing}, kind == elseToken)
		case kind == closingToken:
			current = current.enclosing
		}
	}
	return nil, fmt.Errorf("%s has more than %d template tags: give the rendered file", src.path, maxTags)
}

// render returns the file with only the branches that are taken.
func (t *template) render(taken func(*branch) bool) source {
	if len(t.tokens) == 1 {
		return t.source
	}
	active := map[*branch]bool{nil: true}
	for _, b := range t.branches {
		active[b] = active[b.enclosing] && taken(b)
	}
	out := lineWriter{lines: []string{""}, indents: map[int]int{}}
	for _, tok := range t.tokens {
		switch {
		case active[tok.within] && tok.kind == literalToken:
			out.write(tok.text)
			continue
		case active[tok.within] && tok.kind == expressionToken:
			out.writeExpression(tok.text)
		}
		out.omit(tok.text)
	}
	src := t.source
	src.gaps = out.removeGeneratedLines(src)
	src.text = strings.Join(out.lines, "\n")
	return src
}

// lineWriter collects rendered text, and keeps each line at its number in the template.
type lineWriter struct {
	lines   []string
	current strings.Builder // the last line, until it ends
	omitted int             // omitted line breaks, to be added after the last line
	indents map[int]int     // by line index, the indentation that an expression gives its output
}

func (w *lineWriter) write(text string) {
	for line := range strings.Lines(text) {
		content, ends := strings.CutSuffix(line, "\n")
		w.current.WriteString(content)
		if ends {
			w.endLine(1 + w.omitted)
		}
	}
	w.lines[len(w.lines)-1] = w.current.String()
}

func (w *lineWriter) endLine(breaks int) {
	w.lines[len(w.lines)-1] = w.current.String()
	w.lines, w.omitted = append(w.lines, make([]string, breaks)...), 0
	w.current.Reset()
}

func (w *lineWriter) writeExpression(tag string) {
	if m := indentTag.FindStringSubmatch(tag); m != nil {
		w.indents[len(w.lines)-1], _ = strconv.Atoi(m[1])
	}
	w.write(expressionMark)
}

func (w *lineWriter) omit(text string) {
	w.omitted += strings.Count(text, "\n")
	if w.omitted > 0 && strings.TrimSpace(w.current.String()) == "" {
		w.current.Reset()
		w.endLine(w.omitted)
	}
}

var (
	// generatedLine matches a line whose key comes from an expression, so that it may be any setting.
	generatedLine = lazyRegexp(`^\s*(` + expressionMark + `\s*)+($|=|:(\s|$))`)
	// harmlessBlock matches the start of a block that has no durability setting.
	harmlessBlock = lazyRegexp(`(?i)^[\s-]*\w*(labels|annotations|selector|resources|affinity|tolerations|context|` +
		`secrets|ports|probe|constraints|strategy|routes|users|authorization|accounts|tls)[\s:=]*[\[{]?\s*$`)
)

// removeGeneratedLines blanks the lines that an expression generates. It returns a Gap for the first
// one that may contain a durability setting.
func (w *lineWriter) removeGeneratedLines(src source) (gaps []Gap) {
	var enclosing []string // the preceding lines with increasing indentation
	for i, line := range w.lines {
		text := strings.TrimSpace(line)
		if text == "" || text[0] == '#' {
			continue
		}
		indent, generated := indentation(line), generatedLine.MatchString(line)
		if generated {
			indent = cmp.Or(w.indents[i], indent)
		}
		for len(enclosing) > 0 && indentation(enclosing[len(enclosing)-1]) >= indent {
			enclosing = enclosing[:len(enclosing)-1]
		}
		if !generated {
			enclosing = append(enclosing, line)
			continue
		}
		w.lines[i] = ""
		harmless := len(enclosing) > 0 && harmlessBlock.MatchString(enclosing[len(enclosing)-1])
		if gaps == nil && !harmless {
			gaps = []Gap{{"the text that the template inserts", "", src.at(i + 1)}}
		}
	}
	return gaps
}

func indentation(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }
