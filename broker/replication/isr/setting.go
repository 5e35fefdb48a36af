package isr

// Setting implements replication.Changeable.
func (r *replica) Setting(name string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.cluster.Topics[r.topic]; t != nil {
		return t.Configs[name]
	}
	return ""
}
