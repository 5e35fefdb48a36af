package dledger

// Setting implements replication.Changeable.
func (p replica) Setting(name string) string {
	if t := p.b.machine().TopicByID(p.part.Topic); t != nil {
		return t.Configs[name]
	}
	return ""
}
