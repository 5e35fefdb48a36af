package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/files/textfile"
	"github.com/assay-project/assay/internal/files/userfile"
)

// This file resolves the variables of Kafka's configuration providers (KIP-297, KIP-421).

// providerVariable matches ${provider:key} and ${provider:path:key}.
var providerVariable = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// resolveVariables looks up the variables in the settings that assay uses. As in Java, a variable of
// an undeclared provider is ordinary text. Unlike Java, a missing value is an error.
func (p *clientProperties) resolveVariables() error {
	declared := splitCommaList(p.javaValue("config.providers"))
	used := regexp.MustCompile(`^(security\.|sasl\.|ssl\.|https\.|acks$)`)
	variables := make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(p.values)) {
		for _, m := range providerVariable.FindAllStringSubmatch(p.javaValue(key), -1) {
			if !used.MatchString(key) || !slices.Contains(declared, m[1]) {
				continue
			}
			value, err := p.lookupProviderValue("config.providers."+m[1], m[2], m[3])
			if err != nil {
				return p.errorf("%s: %w", key, withoutPath(err))
			}
			variables[m[0]] = value
		}
	}
	p.variables = variables
	return nil
}

func splitCommaList(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// expand replaces the variables in a value. Their values are not expanded again.
func (p *clientProperties) expand(text string) string {
	return providerVariable.ReplaceAllStringFunc(text, func(variable string) string {
		if value, ok := p.variables[variable]; ok {
			return value
		}
		return variable
	})
}

// lookupProviderValue returns a value from the provider whose settings start with prefix.
func (p *clientProperties) lookupProviderValue(prefix, path, key string) (string, error) {
	const want = "(want Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider)"
	class := p.javaValue(prefix + ".class")
	switch class[strings.LastIndex(class, ".")+1:] {
	case "":
		return "", fmt.Errorf("%s.class is missing %s", prefix, want)
	case "EnvVarConfigProvider":
		if path != "" { // in ${env:NAME:default}, key may be a password, so the error omits it
			return "", errors.New("a variable has a path or a default value (want ${provider:NAME})")
		}
		allowlist := prefix + ".param.allowlist.pattern"
		if ok, err := regexp.MatchString("^(?:"+cmp.Or(p.javaValue(allowlist), ".*")+")$", key); err != nil || !ok {
			return "", fmt.Errorf("%s does not match %s", allowlist, leadingName(key))
		}
		if value, ok := os.LookupEnv(key); ok {
			return value, nil
		}
		return "", fmt.Errorf("the environment variable %s is not set", leadingName(key))
	case "DirectoryConfigProvider":
		b, err := p.readProviderFile(prefix, filepath.Join(path, filepath.Base(key)))
		return string(textfile.Decode(b, nil)), err
	case "FileConfigProvider": // unlike other properties, Kafka reads these as UTF-8
		b, err := p.readProviderFile(prefix, path)
		for _, entry := range slices.Backward(userfile.ParseProperties(string(textfile.Decode(b, nil)), userfile.Backslash)) {
			if entry.Key == key {
				return userfile.Unescape(entry.Raw), nil
			}
		}
		return "", cmp.Or(err, fmt.Errorf("the provider's file has no key %s", leadingName(key)))
	}
	return "", fmt.Errorf("%s is not supported %s", p.formatForError(prefix+".class"), want)
}

func (p *clientProperties) readProviderFile(prefix, path string) ([]byte, error) {
	if path == "" {
		return nil, errors.New("a variable has no path (want ${provider:path:key})")
	}
	path = p.resolvePath(path)
	allowed := splitCommaList(p.javaValue(prefix + ".param.allowed.paths"))
	if len(allowed) > 0 && !slices.ContainsFunc(allowed, func(dir string) bool {
		relative, err := filepath.Rel(dir, path)
		return err == nil && filepath.IsLocal(relative)
	}) {
		return nil, fmt.Errorf("the provider's file is outside %s.param.allowed.paths", prefix)
	}
	return readSettingsFile(path)
}
