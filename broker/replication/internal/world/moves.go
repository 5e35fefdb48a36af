package world

import "fmt"

// moves: nodes get other addresses. The cluster goes on with everything that it had.
func moves(w *World) {
	w.Up()
	sent := w.Fill(5)
	same := func(what string) {
		w.T.Helper()
		w.Well()
		sent = append(sent, w.Fill(3)...)
		w.everywhere(sent, what)
	}
	machines := 0
	move := func(id int32) {
		machines++
		w.member(id).Peer = fmt.Sprintf("other%d:%d", machines, 9100+machines)
	}
	restart := func(what string, change func()) {
		w.T.Helper()
		w.Stop(w.All()...)
		change()
		w.Start(w.All()...)
		same(what)
	}
	restart("all have new addresses", func() {
		for _, id := range w.All() {
			move(id)
		}
	})
	if len(w.Members) == 1 {
		return
	}
	restart("two have new addresses", func() {
		move(1)
		move(2)
	})
	restart("two have each other's address", func() {
		w.Members[0].Peer, w.Members[1].Peer = w.Members[1].Peer, w.Members[0].Peer
	})
	// From here on, the others go on with the old address in their configuration.
	for _, id := range w.All() {
		w.Stop(id)
		move(id)
		w.Start(id)
		same("one has moved, and the others were not told")
	}
	w.Stop(1, 2)
	w.Members[0].Peer, w.Members[1].Peer = w.Members[1].Peer, w.Members[0].Peer
	w.Start(1, 2)
	same("two have each other's address, and the others were not told")
}
