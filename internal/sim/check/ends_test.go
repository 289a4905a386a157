package check

import "time"

// deadLetterOnReceive are the settings of a queue that dead-letters a message after one receive. With deadLetterOnAge it does so
// after a minute.
var (
	deadLetterOnReceive = Settings{Retention: 24 * time.Hour, DeadLetter: "dead", MaxReceives: 1}
	deadLetterOnAge     = Settings{Retention: 24 * time.Hour, DeadLetter: "dead", MaxAge: time.Minute}
)

// The dead-letter queue of these histories keeps messages for an hour.

func badEnds() []badHistory {
	return []badHistory{
		badWith("I1", "never received, so it cannot have died and expired as a dead letter", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.endAll(2 * time.Hour)
		}),
		badWith("I1", "never received, so clearing the dead-letter queue explains nothing", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.clear(30*ms, "dead")
			st.endAll(time.Second)
		}),
		badWith("I1", "died after the dead-letter queue was cleared", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.clear(20*ms, "dead")
			st.receive(30*ms, s, 0, 1)
			st.endAll(time.Second)
		}),
		badWith("I1", "died because time jumped ahead, and is not in the dead-letter queue", deadLetterOnAge, func(st *historyBuilder, s *Op) {
			st.jump(time.Second, 9*time.Hour)
			st.endAll(10 * time.Second)
		}),
		badWith("I1", "died behind a jump, and is not in the dead-letter queue", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.jump(time.Second, 9*time.Hour)
			st.receive(2*time.Second, s, 0, 1)
			st.endAll(10 * time.Second)
		}),
		badWith("I1", "seen young in the dead-letter queue, and gone", deadLetterOnAge, func(st *historyBuilder, s *Op) {
			st.receiveDeadLetter(90*time.Minute, s, 80*time.Minute, 1)
			st.endAll(2 * time.Hour)
		}),
		badWith("I1", "its queue was cleared after it had died", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.receiveDeadLetter(150*ms, s, 130*ms, 1)
			st.clear(200*ms, "q")
			st.endAll(time.Second)
		}),
		badWith("I1", "committed behind a clear", Settings{}, func(st *historyBuilder, s *Op) {
			st.delete(15*ms, st.receive(12*ms, s, 0, 1))
			p := st.prepare(20*ms, "p")
			st.clear(22*ms, "q")
			st.decide(30*ms, p, true)
			st.endAll(time.Second)
		}),
		badWith("I9", "back in its queue after a rewind, though it came out as dead letter", Settings{Rewind: time.Minute, DeadLetter: "dead", MaxReceives: 1},
			func(st *historyBuilder, s *Op) {
				st.receive(20*ms, s, 0, 1)
				st.receiveDeadLetter(150*ms, s, 130*ms, 1)
				st.rewind(200*ms, 0)
				st.receive(300*ms, s, 0, 1)
			}),
		badWith("I12", "back after the rewind, received, and gone", Settings{Rewind: time.Minute}, func(st *historyBuilder, s *Op) {
			st.delete(30*ms, st.receive(20*ms, s, 0, 1))
			st.rewind(50*ms, 0)
			st.receive(60*ms, s, 0, 1)
			st.endAll(time.Second)
		}),
		badWith("I12", "a dead letter that does not come back", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.add(&Op{Kind: Set, Queue: "dead", Settings: &Settings{Retention: time.Hour, Rewind: time.Minute}}, OK)
			st.Ops[1].Settings.Rewind = time.Minute
			st.receive(20*ms, s, 0, 1)
			st.delete(160*ms, st.receiveDeadLetter(150*ms, s, 130*ms, 1))
			st.rewind(200*ms, 0).Queue = "dead"
			st.endAll(time.Second)
		}),
		badWith("I1", "gone after days in which the cluster was off", Settings{Retention: 24 * time.Hour}, func(st *historyBuilder, s *Op) {
			st.jump(time.Second, 9*24*time.Hour)
			st.emptyReceive(10*time.Second, "q")
		}),
		badWith("I24", "received after the retention, though the cluster was off before it only", Settings{Retention: time.Minute}, func(st *historyBuilder, s *Op) {
			st.receive(3*time.Minute, s, 0, 1)
			st.jump(4*time.Minute, time.Hour)
		}),
		badWith("I24", "a dead letter long after the retention", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.receiveDeadLetter(2*time.Hour, s, 130*ms, 1)
		}),
	}
}

func goodEnds() []goodHistory {
	return []goodHistory{
		good("died, and expired as a dead letter", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.endAll(2 * time.Hour)
		}),
		good("died unseen, since the answer of the receive got lost, and expired", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.add(&Op{Kind: Receive, Queue: "q", Call: 20 * ms, Max: 1, Lock: 100 * ms}, Info)
			st.endAll(2 * time.Hour)
		}),
		good("died of its age, and expired as a dead letter after time had jumped ahead", deadLetterOnAge, func(st *historyBuilder, s *Op) {
			st.jump(2*time.Minute, 9*time.Hour)
			st.endAll(2 * time.Hour)
		}),
		good("died of its age when time jumped ahead, and is a dead letter", deadLetterOnAge, func(st *historyBuilder, s *Op) {
			st.jump(time.Second, 9*time.Hour)
			st.emptyReceive(3*time.Second, "q")
			d := st.receiveDeadLetter(4*time.Second, s, 2*time.Second, 1)
			d.Phase = PhaseDrain
			st.delete(5*time.Second, d).Phase = PhaseDrain
			st.emptyReceive(6*time.Second, "dead")
		}),
		good("there after days in which the cluster was off", Settings{Retention: time.Minute}, func(st *historyBuilder, s *Op) {
			st.jump(time.Second, 9*24*time.Hour)
			st.drain(10*time.Second, s, 0, 1)
			st.emptyReceive(11*time.Second, "q")
		}),
		good("gone after a short jump", Settings{Retention: 30 * time.Second}, func(st *historyBuilder, s *Op) {
			st.jump(time.Second, 40*time.Second)
			st.emptyReceive(10*time.Second, "q")
		}),
		good("seen in the dead-letter queue, which was cleared", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.receiveDeadLetter(150*ms, s, 130*ms, 1)
			st.clear(200*ms, "dead")
			st.endAll(time.Second)
		}),
		good("rewound, died, and expired as a dead letter", Settings{Retention: 24 * time.Hour, Rewind: time.Minute, DeadLetter: "dead", MaxReceives: 1},
			func(st *historyBuilder, s *Op) {
				st.delete(30*ms, st.receive(20*ms, s, 0, 1))
				st.rewind(50*ms, 0)
				st.receive(60*ms, s, 0, 1)
				st.endAll(2 * time.Hour)
			}),
		good("rewound, died, and came out as a dead letter", Settings{Rewind: time.Minute, DeadLetter: "dead", MaxReceives: 1}, func(st *historyBuilder, s *Op) {
			st.delete(30*ms, st.receive(20*ms, s, 0, 1))
			st.rewind(50*ms, 0)
			st.receive(60*ms, s, 0, 1)
			st.delete(210*ms, st.receiveDeadLetter(200*ms, s, 180*ms, 1))
			st.endAll(time.Second)
		}),
		good("rewound, died, came out as a dead letter, and rewound once more", Settings{Rewind: time.Minute, DeadLetter: "dead", MaxReceives: 1}, func(st *historyBuilder, s *Op) {
			st.delete(30*ms, st.receive(20*ms, s, 0, 1))
			st.rewind(50*ms, 0)
			st.delete(210*ms, st.receiveDeadLetter(200*ms, s, 180*ms, 1))
			st.rewind(300*ms, 0)
			st.endAll(time.Second)
		}),
		good("committed, died, and expired as a dead letter", deadLetterOnReceive, func(st *historyBuilder, s *Op) {
			st.delete(15*ms, st.receive(12*ms, s, 0, 1))
			p := st.prepare(20*ms, "p")
			st.decide(30*ms, p, true)
			st.receive(40*ms, p, 0, 1)
			st.endAll(2 * time.Hour)
		}),
	}
}
