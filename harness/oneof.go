package harness

import "github.com/assay-project/assay/internal/text"

// OneOf joins the names that an error asks to choose from: "sim, docker or local".
func OneOf(names []string) string { return text.Or(names) }
