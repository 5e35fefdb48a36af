package nats

// The options for the files of a stream.
const (
	optBlockSize  = "block_size"
	blockSizeAuto = "auto"
	minBlockSize  = "32000" // FileStoreMinBlkSize in server/filestore.go

	optCompression = "compression"
	noCompression  = "none"
	s2Compression  = "s2"
)

// storage describes the files of a stream. Its zero value keeps the server's defaults.
type storage struct{ smallBlocks, compressed bool }

func parseStorage(options map[string]string) storage {
	return storage{smallBlocks: options[optBlockSize] == minBlockSize, compressed: options[optCompression] == s2Compression}
}

// configure adds the storage settings to the configuration of a new stream.
//
// NATS has no setting for the block size. It uses the smallest blocks if it expects a stream to stay
// below 128 kB, but such a limit would discard messages. Its estimate is max_msgs times the largest
// record, in 64 bits (autoTuneFileStorageBlockSize in server/stream.go). These limits are beyond the
// reach of any run, and their product wraps around to 0.
func (s storage) configure(stream string, config map[string]any) {
	const recordOverhead = 34 // besides the subject; fileStoreMsgSizeEstimate in server/filestore.go
	if s.smallBlocks {
		config["max_msgs"] = int64(1) << 40
		config["max_msg_size"] = 1<<24 - recordOverhead - len(stream)
	}
	if s.compressed {
		config[optCompression] = s2Compression
	}
}
