package kvv1

// Member returns the member with the given ID, or nil if there is none. m may be nil.
func (m *Membership) Member(id uint64) *Member {
	for _, member := range m.GetNodes() {
		if member.GetId() == id {
			return member
		}
	}
	return nil
}
