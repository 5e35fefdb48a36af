package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
)

// checkHeader writes a file of several pages in place, unless it exists.
func checkHeader(dir string) error {
	path, want := filepath.Join(dir, "header"), bytes.Repeat([]byte("h"), 16<<10)
	switch got, err := os.ReadFile(path); {
	case bytes.Equal(got, want):
		return nil
	case err == nil && *trustsHeader:
		return errors.New("the header is incomplete")
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = f.Write(want)
	return errors.Join(err, f.Sync(), f.Close(), syncDir(dir))
}
