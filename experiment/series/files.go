package series

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/assay-project/assay/internal/files/atomicfile"
)

// WriteJSON is atomicfile.Write for the indented JSON of v.
func WriteJSON(file string, v any) error {
	b, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err
	}
	return atomicfile.Write(file, append(b, '\n'))
}

// ReadJSON reads a JSON file into v. A missing file is fs.ErrNotExist.
func ReadJSON(file string, v any) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}
