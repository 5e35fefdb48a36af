package masterslave

// Setting implements replication.Changeable.
func (p replica) Setting(name string) string {
	if t := p.b.seen().Machine.TopicByID(p.part.Topic); t != nil {
		return t.Configs[name]
	}
	return ""
}
