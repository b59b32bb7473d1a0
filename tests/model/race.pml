/* Two nodes that have lost each other and may both fence. Each has a topology of two levels.

   A tick is half the pace. Time 0 is the anchor of the active node, and the standby's is `skew` ticks later. Each
   node may be late for any time, before it decides and before its agent starts. Any command may fail, and any level may be
   tried again. A command that works cannot be revoked. A repair may give a node a device that is slower than all others.

   With a long token, the standby's anchor may be 2.25 tokens later. Without anchors, either node may be a token ahead. */

#define EXTRA (long_token -> 11 : 0)   /* the patience beyond the pace: a token of 6.5 s */
#define FIRST_EXTRA (unanchored && !no_first_patience -> EXTRA : 0)
#define LATER_EXTRA (no_later_patience -> 2 * EXTRA : 5 * EXTRA / 2)
#define SKEW (4 + LATER_EXTRA)
#define GUARD(i) ((no_guard -> 2 : 3) + (turn[i] -> LATER_EXTRA : FIRST_EXTRA))
#define NOTICE_SKEW (3 + EXTRA)        /* a token, and two heartbeat intervals */
#define SKEW_MIN (unanchored -> -NOTICE_SKEW : 0)
#define SKEW_MAX (long_token && !unanchored -> 30 : NOTICE_SKEW)
#define RETRIES 6
#define SLOW 130               /* the device that a long turn has room for */
#define CYCLE 4                /* turns, of which the last two are long; the code has 16 */
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define SPAN(i) (MAX(device[2 * i] + device[2 * i + 1], MAX(device[2 * i], device[2 * i + 1]) + RETRIES))

c_decl {
\#include <stdlib.h>
\#include <string.h>
\#define WITHOUT(word) (getenv("WITHOUT") && strstr(getenv("WITHOUT"), " " word " "))
\#define WITH(word) (getenv("WITH") && strstr(getenv("WITH"), " " word " "))
}
hidden byte no_deadline, no_guard, no_device_time, no_shared_schedule, no_long_turns, slow_devices;
hidden byte no_first_patience, no_later_patience, long_token, unanchored;
hidden byte both_off, no_turn;

byte device[4];        /* ticks until the power is off: two levels for each node */
short length[2];       /* of a later turn, as each node computes it */
byte turn[2];          /* the turn that each node believes it is; after CYCLE comes 1 again */
short left[2];         /* ticks until that turn ends */
byte decided[2];       /* the time of the device whose agent it has ordered, which has not started yet */
bit  expired[2];       /* the last moment for that start has passed */
byte command[2];       /* ticks until its working command has switched the other node off, at the latest */

#define LENGTH(i) (turn[i] >= CYCLE - 1 && !no_long_turns -> MAX(length[i], SKEW + SLOW + RETRIES) : length[i])
#define FITS(i, time) (turn[i] % 2 == i && left[i] >= (no_device_time -> device[2 * i] : time) + GUARD(i))
#define MAY_ORDER(i, time) (!decided[i] && !command[i] && FITS(i, time))

inline choose(time) {
  if
  :: time = 1
  :: time = 20
  :: slow_devices -> time = 120
  fi
}

inline act(i) {
  if
  :: MAY_ORDER(i, device[2 * i]) -> decided[i] = device[2 * i]
  :: MAY_ORDER(i, device[2 * i + 1]) -> decided[i] = device[2 * i + 1]
  :: MAY_ORDER(i, SLOW) -> decided[i] = SLOW
  :: no_shared_schedule && length[i] < SKEW + SLOW -> length[i] = SKEW + SLOW   /* a repair moves its turns */
  :: decided[i] -> decided[i] = 0; expired[i] = 0   /* the agent is refused, or its command fails */
  :: decided[i] && (!expired[i] || no_deadline) ->
     both_off = command[1 - i] > 0;
     assert(!both_off);
     command[i] = decided[i]; decided[i] = 0; expired[i] = 0
  fi
}

inline tick(i) {
  left[i]--;
  if
  :: !left[i] ->
     turn[i] = turn[i] % CYCLE + 1;
     left[i] = LENGTH(i);
     no_turn = turn[i] % 2 == i && (!FITS(i, SPAN(i)) || (turn[i] >= CYCLE - 1 && !FITS(i, SLOW)));
     assert(!no_turn)
  :: else
  fi;
  expired[i] = decided[i] && (expired[i] || !FITS(i, decided[i]));
  decided[i] = (expired[i] && !no_deadline -> 0 : decided[i]);   /* it can only be refused now */
  expired[i] = expired[i] && decided[i];
  command[i] = (command[i] -> command[i] - 1 : 0)
}

active proctype race() {
  short skew;
  c_code {
    no_deadline = WITHOUT("start-deadline");
    no_guard = WITHOUT("guard");
    no_device_time = WITHOUT("device-time");
    no_shared_schedule = WITHOUT("shared-schedule");
    no_long_turns = WITHOUT("long-turns");
    no_first_patience = WITHOUT("first-patience");
    no_later_patience = WITHOUT("later-patience");
    long_token = WITH("long-token");
    unanchored = WITH("unanchored");
    slow_devices = WITH("slow-devices");
  };
  atomic {
    choose(device[0]); choose(device[1]); choose(device[2]); choose(device[3]);
    skew = SKEW_MIN;
    do
    :: break
    :: skew < SKEW_MAX -> skew++
    od;
    length[0] = SKEW + MAX(SPAN(0), SPAN(1));
    length[1] = length[0];
    left[0] = 4 + FIRST_EXTRA + SPAN(0);
    left[1] = MAX(1, left[0] + skew)
  };
  do   /* It ends when a command has taken effect: one node is off, and sends nothing more. */
  :: atomic { act(0) }
  :: atomic { act(1) }
  :: d_step { command[0] != 1 && command[1] != 1 -> tick(0); tick(1) }
  od
}
