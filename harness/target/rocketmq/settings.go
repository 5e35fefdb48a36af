package rocketmq

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/saved"
)

// readSettings is target.Target.ReadSettings, for the broker.conf of a master. A controller's file
// may come with it. Defaults are those of the classes MessageStoreConfig and ControllerConfig.
func readSettings(files []target.UserFile, version string) (*target.Settings, error) {
	const keyReplicas, keyDegrades, keyPeers = "totalReplicas", "enableAutoInSyncReplicas", "dLegerPeers"
	const keyPool = "transientStorePoolEnable"
	decisive := []string{optRole, optFlush, optInSync, optMinInSync, optAllAck, optUnclean, keyControllerMode, keyDLedger, keyDegrades, keyPool}
	file := saved.ReadSettings(files)
	if !file.Has(append(decisive, "brokerName", "brokerId", "brokerClusterName", "namesrvAddr")...) {
		return nil, target.ErrOtherSystem
	}
	file.Agree(decisive...)
	file.Unpadded(decisive...)
	s := &target.Settings{Notes: file.Misspelt(decisive...), Config: target.Config{Mode: modeMasterSlave, Options: fields{}}}
	note := func(format string, args ...any) { s.Notes = append(s.Notes, fmt.Sprintf(format, args...)) }
	is := func(key string) bool { return file.Word(key, "false", "true") == "true" }
	if is(keyDLedger) {
		s.Mode, s.Nodes = modeDLedger, len(strings.FieldsFunc(file.Text(keyPeers), func(r rune) bool { return r == ';' || r == ' ' }))
		if s.Nodes == 0 {
			s.Nodes = 3
			note("%s is not set; assumed here: 3 brokers (--nodes)", keyPeers)
		}
		if file.Word(optFlush, asyncFlush, syncFlush) == syncFlush {
			note("DLedger ignores %s", optFlush)
		}
		return s, file.Err()
	}
	inSync, least := file.Number(optInSync, 1), file.Number(optMinInSync, 1)
	if is(keyDegrades) && least < inSync {
		note("with %s, a master whose slaves lag waits for only %s=%d; that is what counts here", keyDegrades, optMinInSync, least)
		inSync = least
	}
	if s.Nodes = int(min(file.Number(keyReplicas, max(2, inSync, least)), 1<<15)); !file.Has(keyReplicas) {
		note("%s is not set; assumed here: a master and its slaves are %d (--nodes)", keyReplicas, s.Nodes)
	}
	s.Options[optFlush], s.Options[optInSync] = file.Name(optFlush, asyncFlush, syncFlush), strconv.FormatInt(inSync, 10)
	if is(keyPool) && s.Options[optFlush] == asyncFlush && file.Err() == nil { // no promise covers that
		return nil, fmt.Errorf("with %s and %s, a broker that dies loses what it has acknowledged from its own memory: leave the setting out to see the other answers", keyPool, asyncFlush)
	}
	if is(keyControllerMode) {
		s.Mode = modeController
		s.Options[optAllAck], s.Options[optMinInSync] = strconv.FormatBool(is(optAllAck)), strconv.FormatInt(least, 10)
		if s.Options[optUnclean] = strconv.FormatBool(is(optUnclean)); !file.Has(optUnclean) {
			note("%s is assumed to be false; add the controller's file", optUnclean)
		}
		return s, file.Err()
	}
	switch s.Options[optRole] = file.Name(optRole, asyncMaster, syncMaster, "SLAVE"); {
	case s.Options[optRole] == "SLAVE":
		return nil, errors.New("this is the file of a slave: give its master's, which decides what is acknowledged")
	case before5(fields{target.OptVersion: version}):
		delete(s.Options, optInSync)
	case s.Options[optRole] == syncMaster && !file.Has(optInSync):
		note("in RocketMQ 5, a %s without %s=2 waits for no slave; for version 4, give --target %s@4.9.7", syncMaster, optInSync, Name)
	}
	return s, file.Err()
}
