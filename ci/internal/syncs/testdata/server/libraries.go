//go:build linux && libraries

package main

// This file stores the records with the real SQLite and RocksDB.

// #cgo LDFLAGS: -lsqlite3 -lrocksdb
// #include <rocksdb/c.h>
// #include <sqlite3.h>
import "C"

import (
	"fmt"
	"log"
	"strings"
)

func init() {
	methods["sqlite-wal"] = func() storage { return openSQLite("pragma journal_mode=wal", "pragma synchronous=full") }
	methods["sqlite-extra"] = func() storage { return openSQLite("pragma synchronous=extra") }
	methods["rocksdb"] = openRocksDB
}

// The process is short-lived, so it frees no C memory.

func openSQLite(settings ...string) storage {
	var db *C.sqlite3
	checkResult(int64(C.sqlite3_open(C.CString("db"), &db)), C.SQLITE_OK)
	query := func(sql string) (column []string) {
		var statement *C.sqlite3_stmt
		checkResult(int64(C.sqlite3_prepare_v2(db, C.CString(sql), -1, &statement, nil)), C.SQLITE_OK)
		for C.sqlite3_step(statement) == C.SQLITE_ROW {
			column = append(column, string(C.GoBytes(C.sqlite3_column_blob(statement, 0), C.sqlite3_column_bytes(statement, 0))))
		}
		checkResult(int64(C.sqlite3_finalize(statement)), C.SQLITE_OK)
		return column
	}
	for _, sql := range append(settings, "create table if not exists log (record text)") {
		query(sql)
	}
	return storage{recovered: query("select record from log order by rowid"), add: func(record string) {
		query("insert into log values ('" + strings.ReplaceAll(record, "'", "''") + "')")
	}}
}

func openRocksDB() (s storage) {
	var failure *C.char
	checkFailure := func() {
		if failure != nil {
			log.Panic(C.GoString(failure))
		}
	}
	options, synced := C.rocksdb_options_create(), C.rocksdb_writeoptions_create()
	C.rocksdb_options_set_create_if_missing(options, 1)
	C.rocksdb_writeoptions_set_sync(synced, 1)
	db := C.rocksdb_open(options, C.CString("db"), &failure)
	checkFailure()
	records := C.rocksdb_create_iterator(db, C.rocksdb_readoptions_create())
	for C.rocksdb_iter_seek_to_first(records); C.rocksdb_iter_valid(records) != 0; C.rocksdb_iter_next(records) {
		var size C.size_t
		value := C.rocksdb_iter_value(records, &size)
		s.recovered = append(s.recovered, C.GoStringN(value, C.int(size)))
	}
	count := len(s.recovered)
	s.add = func(record string) {
		key := fmt.Sprintf("%09d", count)
		C.rocksdb_put(db, synced, C.CString(key), C.size_t(len(key)), C.CString(record), C.size_t(len(record)), &failure)
		checkFailure()
		count++
	}
	return s
}
