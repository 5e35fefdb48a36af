package histories

// Tombstone deletes Op.Key from a compacted topic, to which Put writes. Op.Value identifies the
// tombstone in reads. Both functions complete with Op.Offset.
const Tombstone = "tombstone"
