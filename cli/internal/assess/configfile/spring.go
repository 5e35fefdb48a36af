package configfile

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

var (
	springName       = lazyRegexp(`^(?:application|bootstrap)(?:-(.+))?\.(?:properties|ya?ml)$`)
	springKey        = lazyRegexp(`^spring\.`)
	springSeparator  = lazyRegexp(`(?m)^[#!]---[ \t]*$`)
	mavenPlaceholder = lazyRegexp(`([:-] +)(@[\w.-]+@)`)
	listIndex        = lazyRegexp(`\.\d+$`)
)

// document is one layer of a Spring application's configuration.
type document struct {
	at       Position
	profiles []string // the profiles that activate it; nil if it is always active
	entries  []entry
	gaps     []Gap
}

// normalizeRelaxedKeys converts keys to one form of Spring's relaxed binding: lower case, separated
// only by dots.
func normalizeRelaxedKeys(entries []entry) (all []entry) {
	separators := strings.NewReplacer(".[", ".", "[", ".", "]", "", "-", "", "_", "")
	for _, e := range entries {
		if !strings.Contains(e.key, ".") {
			e.key = strings.ReplaceAll(e.key, "_", ".")
		}
		all = append(all, entry{strings.ToLower(separators.Replace(e.key)), e.Value})
	}
	return all
}

// listValues returns the items of list properties.
func listValues(entries []entry, keys ...string) (all []Value) {
	for _, e := range entries {
		if slices.Contains(keys, listIndex.ReplaceAllString(e.key, "")) {
			items := strings.Split(e.Text, ",")
			if strings.Contains(e.Text, "=") { // not a plain list: splitting could make part of a secret printable
				items = []string{e.Text}
			}
			for _, item := range items {
				all = append(all, Value{Text: strings.TrimSpace(item), At: e.At})
			}
		}
	}
	return all
}

// readApplications reads Spring configuration. The application* files of one directory or ConfigMap
// form one application. Every other file is a separate application.
func (l *loader) readApplications() {
	var order []string
	groups := map[string][]source{}
	for _, src := range l.applications {
		key := src.id()
		if springName.MatchString(src.name) {
			key = cmp.Or(src.owner, filepath.Dir(src.path))
		}
		if groups[key] == nil {
			order = append(order, key)
		}
		groups[key] = append(groups[key], src)
	}
	for _, key := range order {
		if files := groups[key]; len(files) > 1 || !l.included[files[0].id()] {
			hasBase := slices.ContainsFunc(files, func(src source) bool { return fileProfile(src) == nil })
			l.addProfiles(l.applicationDocuments(files), hasBase)
		}
	}
}

// applicationDocuments returns an application's documents, lowest precedence first. Like Spring, it
// also loads the base file and the files of the active profiles.
func (l *loader) applicationDocuments(files []source) (docs []document) {
	load := func(stem string) {
		if files[0].owner != "" || !springName.MatchString(files[0].name) {
			return
		}
		for _, extension := range []string{".yaml", ".yml", ".properties"} {
			if src, ok := l.open(files[0].at(1), stem+extension); ok && !src.isAmong(files) {
				files = append(files, src)
			}
		}
	}
	load("application")
	for _, src := range files {
		for _, doc := range l.parseDocuments(src, nil) {
			entries := l.expandAll(doc.entries, springSyntax, l.inputVariables())
			for _, profile := range listValues(entries, "spring.profiles.active", "spring.profiles.include") {
				load("application-" + profile.Text)
			}
		}
	}
	slices.SortStableFunc(files, func(a, b source) int { // .properties wins over .yml
		return cmp.Or(len(fileProfile(a))-len(fileProfile(b)), cmp.Compare(filepath.Ext(b.name), filepath.Ext(a.name)))
	})
	for _, src := range files {
		docs = append(docs, l.parseDocuments(src, fileProfile(src))...)
	}
	return docs
}

func fileProfile(src source) []string {
	if m := springName.FindStringSubmatch(src.name); m != nil && m[1] != "" {
		return m[1:]
	}
	return nil
}

// parseDocuments returns the documents of a file, each followed by those that it imports.
func (l *loader) parseDocuments(src source, profiles []string) (docs []document) {
	var parts []document
	if isYAML(src) {
		for _, doc := range l.parseYAML(src) {
			parts = append(parts, document{at: doc.At, entries: normalizeRelaxedKeys(doc.flatten(""))})
		}
	} else {
		for _, part := range src.split(springSeparator) {
			parts = append(parts, document{at: part.at(1), entries: normalizeRelaxedKeys(parseProperties(part))})
		}
	}
	for _, doc := range parts {
		// An expression such as "a & !b" counts as a profile of its own.
		for _, p := range listValues(doc.entries, "spring.config.activate.onprofile",
			"spring.profiles", "spring.config.activate.oncloudplatform") {
			doc.profiles = append(doc.profiles, p.Text)
		}
		if doc.profiles == nil {
			doc.profiles = profiles
		}
		var imported []document
		for _, location := range listValues(doc.entries, "spring.config.import") {
			name, _, _ := strings.Cut(strings.TrimPrefix(location.Text, "optional:"), "[")
			name = strings.TrimPrefix(strings.TrimPrefix(strings.TrimPrefix(name, "file:"), "classpath:/"), "classpath:")
			if file, ok := l.include(location.At, name); ok {
				imported = append(imported, l.parseDocuments(file, doc.profiles)...)
			} else {
				doc.gaps = append(doc.gaps, Gap{"spring.config.import", "", location.At}) // the location is omitted: it may be part of a password
			}
		}
		docs = append(append(docs, doc), imported...)
	}
	return docs
}

// addProfiles adds the clients and topics of each Spring profile, and of each list of profiles that
// the files activate together.
func (l *loader) addProfiles(docs []document, withDefault bool) {
	var profiles []string
	if withDefault {
		profiles = []string{""}
	}
	for _, doc := range docs {
		profiles = append(profiles, doc.profiles...)
		for _, e := range l.expandAll(withinPrefix(doc.entries, "spring.profiles."), springSyntax, nil) {
			combined := slices.Concat(doc.profiles, splitList(e.Text))
			if group, ok := strings.CutPrefix(e.key, "group."); ok {
				combined = append([]string{group}, combined...)
			}
			if len(combined) > 1 {
				profiles = append(profiles, strings.Join(combined, ","))
			}
		}
	}
	slices.Sort(profiles)
	variables := l.inputVariables()
	for _, profile := range slices.Compact(profiles) {
		s := Scope{Profile: profile}
		var entries []entry
		rank := func(doc document) int {
			return slices.IndexFunc(strings.Split(profile, ","), func(p string) bool { return slices.Contains(doc.profiles, p) })
		}
		layers := slices.Clone(docs)
		if strings.Contains(profile, ",") { // the last profile wins
			slices.SortStableFunc(layers, func(a, b document) int { return rank(a) - rank(b) })
		}
		for _, doc := range layers {
			inProfile := rank(doc) >= 0
			if doc.profiles != nil && !inProfile {
				continue
			}
			if inProfile || s.At.File == "" {
				s.At = doc.at
			}
			entries, s.Gaps, s.Files = append(entries, doc.entries...), append(s.Gaps, doc.gaps...), append(s.Files, doc.at.File)
		}
		entries = l.expandAll(entries, springSyntax, slices.Concat(entries, variables))
		l.addApplication(s, entries)
		l.addOtherTopics(s, entries)
		l.skipOtherClients(entries)
	}
}
