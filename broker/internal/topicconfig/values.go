package topicconfig

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// emptyList is the stored form of an empty list, because an empty string means "not set".
	emptyList = "[]"
	// maxValueBytes is the length of the longest value that fits into a topic frame.
	maxValueBytes = 255
)

// Parse validates a value from a client, and returns its stored form, which is never empty.
func Parse(name, value string) (string, error) {
	d, ok := Lookup(name)
	if !ok {
		return "", fmt.Errorf("unknown setting %s", name)
	}
	if value = strings.TrimSpace(value); value == d.Default {
		return cmp.Or(value, emptyList), nil
	}
	stored, err := d.Values.parse(value)
	if err != nil {
		return "", fmt.Errorf("bad setting %s=%.300q (%w)", name, value, err)
	}
	return stored, nil
}

// Format returns a stored value as clients see it.
func Format(stored string) string {
	if stored == emptyList {
		return ""
	}
	return stored
}

func (d Domain) parse(value string) (string, error) {
	switch d.Type {
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong:
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n >= d.min && n <= d.max {
			return strconv.FormatInt(n, 10), nil
		}
		return "", fmt.Errorf("want a whole number from %d to %d", d.min, d.max)
	case kmsg.ConfigTypeDouble:
		if x, err := strconv.ParseFloat(value, 64); err == nil && x >= 0 && x <= 1 {
			return strconv.FormatFloat(x, 'g', -1, 64), nil
		}
		return "", errors.New("want a number from 0 to 1")
	case kmsg.ConfigTypeList:
		return d.parseList(value)
	case kmsg.ConfigTypeBoolean:
		value = strings.ToLower(value)
	}
	return value, d.checkChoice(value)
}

// parseList removes spaces and duplicate elements.
func (d Domain) parseList(value string) (string, error) {
	if value == "" {
		return emptyList, nil
	}
	if len(value) > maxValueBytes {
		return "", fmt.Errorf("want at most %d bytes", maxValueBytes)
	}
	check := d.checkChoice
	if d.choices == nil {
		check = checkReplica
	}
	var list []string
	for element := range strings.SplitSeq(value, ",") {
		element = strings.TrimSpace(element)
		if err := check(element); err != nil {
			return "", err
		}
		if !slices.Contains(list, element) {
			list = append(list, element)
		}
	}
	return strings.Join(list, ","), nil
}

func (d Domain) checkChoice(value string) error {
	if !slices.Contains(d.choices, value) {
		return fmt.Errorf("want %s", strings.Join(d.choices, " or "))
	}
	return nil
}

func checkReplica(value string) error {
	if !regexp.MustCompile(`^(\*|\d+:\d+)$`).MatchString(value) {
		return errors.New("want a list of partition:broker, or *")
	}
	return nil
}
