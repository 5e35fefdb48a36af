package configfile

import (
	"cmp"
	"slices"
	"strings"
)

const maxVariableNodes = 1000 // limits the expansion of maps that reference each other

var (
	natsContent = lazyRegexp(`(?im)^[\s{]*"?(jetstream\b[^.]|(cluster|leafnodes|gateway|authorization|accounts)"?[\s:=]*\{|` +
		`(server_name|http_port|max_payload)"?\s*[:=])`)
	natsName      = lazyRegexp(`nats.*\.conf`)
	natsSpace     = lazyRegexp(`^(?:[\s\p{Zs},;]+|(?:#|//).*)*`)
	natsKey       = lazyRegexp(`^(?:"[^"\n]*"|'[^'\n]*'|[^\s:={}\[\]]+)`)
	natsSeparator = lazyRegexp(`^\s*[:=]?`)
	natsScalar    = lazyRegexp(`^(?:"(?:[^"\\]|\\.)*"|'[^']*'|\((?s:.*?)\n\s*\)|` +
		`\{\{.*?\}\}|\$\{.*?\}|[^\s,;{}\["'\]][^\s,;}\]]*)`)
	jetStreamFlag = lazyRegexp(`^--?(js|jetstream)$`)
)

func isNATS(src source) bool {
	return natsContent.MatchString(src.text) || natsName.MatchString(src.name) && anyDirective.MatchString(src.text)
}

// natsParser parses the configuration format of nats-server. The server's own parser is unsuitable:
// it takes variables from this process's environment, and fails if a variable or an included file
// is missing.
type natsParser struct {
	*loader
	scope *Scope
	src   source // src.text is the remaining input
	line  int
	maps  []*node // the enclosing maps, whose keys are variables
}

// parseNATSConfig returns the settings of a nats.conf and its includes, and adds unreadable
// includes to s.Gaps. A jetstream block, even an empty one, yields the setting "jetstream". Its
// value is that of the block's own "enabled" key if there is one, and otherwise the word "enabled".
func (l *loader) parseNATSConfig(src source, s *Scope) []entry {
	root := &node{}
	(&natsParser{loader: l, scope: s, src: src, line: 1}).parseFile(root)
	all := root.flatten("")
	for i := range all {
		all[i].key = strings.ToLower(all[i].key)
	}
	for _, f := range root.fields {
		if strings.EqualFold(f.key, "jetstream") && !f.scalar {
			all = slices.Concat(all, []entry{newEntry("jetstream", "enabled", f.At)},
				selectAs(all, "jetstream.enable", "jetstream"), selectAs(all, "jetstream.enabled", "jetstream"))
		}
	}
	if name, _ := lookup(all, "server_name"); name.Unresolved == "" {
		s.Name = cmp.Or(s.Name, name.Text)
	}
	return all
}

func (p *natsParser) scan(pattern lazyPattern) string {
	token := pattern.FindString(p.src.text)
	p.src.text, p.line = p.src.text[len(token):], p.line+strings.Count(token, "\n")
	return token
}

// accept consumes space and comments, and then a token if it is next. "" is the end of the file.
func (p *natsParser) accept(token string) (found bool) {
	p.scan(natsSpace)
	if token == "" {
		return p.src.text == ""
	}
	p.src.text, found = strings.CutPrefix(p.src.text, token)
	return found
}

func (p *natsParser) parseFile(into *node) {
	if p.accept("{") {
		p.parseFields(into, "}")
	}
	p.parseFields(into, "")
}

func (p *natsParser) parseFields(into *node, end string) {
	p.maps = append(p.maps, into)
	for p.err == nil && !p.accept(end) {
		at, key := p.src.at(p.line), strings.Trim(p.scan(natsKey), `"'`)
		if key == "" {
			p.fail(at, "not valid NATS configuration (want a key, or a brace that matches)")
		}
		p.scan(natsSeparator)
		value := p.parseValue(len(p.maps))
		value.key, value.At = key, at
		if key != "include" {
			into.fields = append(slices.DeleteFunc(into.fields, func(f *node) bool { return f.key == key }), value)
		} else if src, ok := p.include(at, value.Text); ok {
			(&natsParser{loader: p.loader, scope: p.scope, src: src, line: 1}).parseFile(into)
		} else {
			p.scope.Gaps = append(p.scope.Gaps, Gap{"include", value.Text, at})
		}
	}
	p.maps = p.maps[:len(p.maps)-1]
}

func (p *natsParser) parseValue(depth int) *node {
	p.scan(natsSpace)
	n := &node{entry: newEntry("", "", p.src.at(p.line))}
	switch token := p.scan(natsScalar); {
	case depth > maxDepth:
		p.fail(n.At, "more than %d levels of nesting", maxDepth)
	case strings.HasPrefix(token, "$"):
		name := strings.Trim(token, "${}")
		for _, m := range slices.Backward(p.maps) {
			if defined := m.get(name); defined != nil && defined.size() <= maxVariableNodes {
				*n = *defined
				return n
			}
		}
		n.Text, n.Unresolved, n.scalar = token, name, true
	case token != "":
		n.Text, n.scalar = strings.Trim(token, `"'`), true
	case p.accept("{"):
		p.parseFields(n, "}")
	case p.accept("["):
		for p.err == nil && !p.accept("]") {
			n.items = append(n.items, p.parseValue(depth+1))
		}
	default:
		p.fail(n.At, "not valid NATS configuration (want a value)")
	}
	return n
}

const keyStoreDir = "jetstream.store_dir"

var (
	natsServer   = lazyRegexp(`(^|/)nats-server$`)
	officialNATS = lazyRegexp(`(^|^docker\.io/|library/)nats($|[:@])`)
)

func (l *loader) addNATSContainer(c *container) {
	official := officialNATS.MatchString(c.image.Text)
	if official {
		c.workDir = resolvePath("/", c.workDir)
	}
	src, _ := c.configFileFromCommand(confFile)
	switch {
	case len(c.command) > 0: // replaces the image's command, which names the default file
	case official && strings.Contains(c.image.Text, "alpine"):
		src = c.mountedFile("/etc/nats/nats-server.conf")
	case official:
		src = c.mountedFile("/nats-server.conf")
	default:
		c.markUnknownImage()
		src = c.mountedFile("nats-server.conf")
	}
	all := l.parseNATSConfig(src, &c.Scope)
	if c.commandMatches(jetStreamFlag) {
		all = append(all, newEntry("jetstream", "enabled", c.command[0].At))
	}
	command := slices.Clone(c.command)
	for i, word := range command {
		if strings.HasPrefix(word.Text, "-") { // the server accepts one dash or two
			command[i].Text = "--" + strings.TrimLeft(word.Text, "-")
		}
	}
	options := parseLongOptions(command)
	if _, set := lookup(all, "jetstream"); set {
		all = slices.Concat(all, selectAs(options, "sd", keyStoreDir), selectAs(options, "store_dir", keyStoreDir))
	}
	l.noteUnusedConfigFiles(c, "name it in the command, with -c", "nats-server.conf", "nats.conf")
	l.addServer(c, NATS, natsDefaultDir, all, selectAs(options, "routes", "cluster.routes"),
		selectAs(options, "cluster", "cluster.listen"))
}
