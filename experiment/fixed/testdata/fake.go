// A program that answers `run --json` as assay does, and runs nothing: it fails with every third
// seed. The tests build it from a repository of theirs.
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

const broken = true

func main() {
	seed, err := strconv.Atoi(os.Args[4])
	if err != nil || os.Args[1]+os.Args[2]+os.Args[3] != "run--json--seed" {
		panic(os.Args)
	}
	if len(os.Args) > 5 && os.Args[5] == "--refused" {
		fmt.Println(`{"exit":1,"verdict":"error","error":"unknown flag: --refused"}`)
		os.Exit(1)
	}
	exit, class, permitted := 0, "", "false"
	switch {
	case seed%3 == 0 && broken:
		exit, class = 3, "lost-write"
	case seed%3 == 1:
		exit, class, permitted = 4, "duplicate", "true"
	}
	if exit == 0 {
		fmt.Printf(`{"seed":%d,"run":"removed","verdict":"valid","exit":0,"ops":{"ok":1}}`, seed)
		return
	}
	dir := filepath.Join("runs", strconv.Itoa(seed))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		panic(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "manifest.json"), []byte("{}"), 0o644); err != nil {
		panic(err)
	}
	fmt.Printf(`{"seed":%d,"run":%q,"verdict":%q,"exit":%d,"ops":{"ok":1},"anomalies":[{"class":%q,"permitted":%s}]}`,
		seed, dir, map[int]string{3: "invalid", 4: "permitted"}[exit], exit, class, permitted)
	os.Exit(exit)
}
