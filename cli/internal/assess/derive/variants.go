package derive

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/harness/target"
)

// ReadSettings reads a system's files, and converts them to settings. Templates with conditions have
// several variants, and the result has the distinct configurations of all. A variant that cannot be
// converted, such as one for a slave, gets a note. It is an error only if there is no other.
func ReadSettings(
	files []target.UserFile, system configfile.System, version string,
	convert func(*configfile.Input) (*target.Settings, error),
) (*target.Settings, error) {
	variants, err := configfile.Read(files, system, version)
	if err != nil {
		return nil, err
	}
	var all *target.Settings
	var firstErr error
	var seen []target.Settings
	for i, input := range variants {
		switch settings, err := convert(input); {
		case err != nil:
			firstErr = cmp.Or(firstErr, err)
		case all == nil:
			all = settings
			for _, c := range configurations(settings) {
				seen = append(seen, withoutHints(c))
			}
		default:
			seen = addVariant(all, settings, i+1, seen)
		}
	}
	if all == nil {
		return nil, firstErr
	}
	if firstErr != nil {
		all.Notes = append(all.Notes, "one branch of a template was not evaluated: "+firstErr.Error())
	}
	return all, nil
}

// addVariant adds the parts of a variant that all does not have yet. seen holds the configurations of
// all, without hints.
func addVariant(all, variant *target.Settings, number int, seen []target.Settings) []target.Settings {
	for _, c := range configurations(variant) {
		known := len(seen)
		seen = appendMissing(seen, withoutHints(c))
		if len(seen) > known {
			c.Name += fmt.Sprintf(", template variant %d", number)
			all.Others = append(all.Others, c)
		}
	}
	all.NotEvaluated = appendMissing(all.NotEvaluated, variant.NotEvaluated...)
	all.Transactions = appendMissing(all.Transactions, variant.Transactions...)
	all.TransactionLogs = appendMissing(all.TransactionLogs, variant.TransactionLogs...)
	return seen
}

// configurations returns all configurations of s, without the fields that describe the files as a whole.
func configurations(s *target.Settings) []target.Settings {
	first := *s
	first.Others, first.NotEvaluated, first.Secondary, first.Transactions, first.TransactionLogs = nil, nil, false, nil, nil
	return append([]target.Settings{first}, s.Others...)
}

func withoutHints(s target.Settings) target.Settings {
	s.Deciding = slices.Clone(s.Deciding)
	for i := range s.Deciding {
		s.Deciding[i].Hint = ""
	}
	return s
}

func appendMissing[T any](list []T, more ...T) []T {
	for _, item := range more {
		if !slices.ContainsFunc(list, func(old T) bool { return reflect.DeepEqual(old, item) }) {
			list = append(list, item)
		}
	}
	return list
}
