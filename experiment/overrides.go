package experiment

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
)

// overridesNote lists the settings for which assay, not the user, departs from the vendor's
// defaults. It is empty for an existing cluster, and for a target that states no defaults.
func (p *Prepared) overridesNote() string {
	if p.Env == EnvExternal {
		return ""
	}
	var settings []harness.Option
	for _, o := range p.target.Options {
		if value, ok := p.options[o.Name]; ok && o.VendorDefault != "" && o.In(p.config.Mode) {
			o.Default = value
			settings = append(settings, o)
		}
	}
	if p.target.Overrides != nil {
		config := p.config
		config.Options = p.options
		settings = append(settings, p.target.Overrides(config)...)
	} else if len(settings) == 0 {
		return ""
	}
	var changed []string
	for _, o := range settings {
		if _, given := p.requested.Options[o.Name]; !given && o.Default != o.VendorDefault {
			changed = append(changed, fmt.Sprintf("%s=%s (%s)", o.Name, o.Default, o.VendorDefault))
		}
	}
	if len(changed) == 0 && len(p.randomized) > 0 {
		return "" // --nemesis swarm randomized settings, so the defaults may not apply
	}
	if len(changed) == 0 {
		return fmt.Sprintf("assay overrides none of %s's defaults", p.target.Name)
	}
	slices.Sort(changed)
	return fmt.Sprintf("assay overrides %s's defaults (in parentheses): %s", p.target.Name, strings.Join(changed, ", "))
}
