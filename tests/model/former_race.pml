/* The turns of 0.2.0, which a pair keeps until both nodes are upgraded. They count from the last heartbeats.

   A tick is a tenth of a token timeout. Time 0 is the anchor of the active node: a token after it sent the last heartbeat
   that was echoed. The standby heard that one or a later one, so its anchor is `skew` ticks later. Each node may be late
   for any time, before it decides and before its agent starts. Any command may fail. One that works cannot be revoked. */

#define POWER_OFF 8            /* the longest fencing that the delay allows for */
#define DELAY (20 + POWER_OFF)
#define FIRST_TURN 12          /* of the active node; the standby begins early by the rest of the two tokens */
#define TURN 9
#define OTHER_TURN (no_short_turns -> TURN : 5)
#define SKEW_MAX 15            /* a token, and heartbeat intervals */
#define END (5 * DELAY)

c_decl {
\#include <stdlib.h>
\#include <string.h>
\#define WITHOUT(word) (getenv("WITHOUT") && strstr(getenv("WITHOUT"), " " word " "))
}
hidden byte no_expiry, no_echo, no_short_turns, no_first_turn_limit;
hidden byte both_off;

short time;
byte skew;
bit  decided[2];       /* it has ordered its agent, which has not started yet */
short deadline[2];     /* the end of the turn in which it did */
byte command[2];       /* 1 + ticks until its working command must have switched the other node off */

/* Without the echo, the active node counts from when it last heard its peer. That may be as much later. */
#define CLOCK(i) ((i) == 0 -> (no_echo -> time - skew : time) : (no_echo -> time : time - skew))
#define PHASE(i) (((i) == 0 -> CLOCK(0) : CLOCK(1) - DELAY) % (2 * DELAY))
#define LENGTH(i) ((i) == 1 -> OTHER_TURN : (CLOCK(0) < 2 * DELAY -> FIRST_TURN + no_first_turn_limit : TURN))
#define IS_OPEN(i) (CLOCK(i) >= ((i) == 0 -> 0 : FIRST_TURN + POWER_OFF) && PHASE(i) <= LENGTH(i))

inline act(i) {
  if
  :: !decided[i] && !command[i] && IS_OPEN(i) -> decided[i] = 1; deadline[i] = time + LENGTH(i) - PHASE(i)
  :: decided[i] -> decided[i] = 0; deadline[i] = 0   /* the agent is refused, or its command fails */
  :: decided[i] && (time <= deadline[i] || no_expiry) ->
     both_off = command[1 - i] > 1;
     assert(!both_off);
     decided[i] = 0; deadline[i] = 0; command[i] = POWER_OFF + 1
  fi
}

active proctype race() {
  c_code {
    no_expiry = WITHOUT("turn-expires");
    no_echo = WITHOUT("echo-anchor");
    no_short_turns = WITHOUT("short-turns");
    no_first_turn_limit = WITHOUT("first-turn-limit");
  };
  select(skew : 0 .. SKEW_MAX);
  do
  :: atomic { act(0) }
  :: atomic { act(1) }
  :: command[0] == 1 || command[1] == 1 || time == END -> break   /* one node is off, and sends nothing more */
  :: d_step {
       command[0] != 1 && command[1] != 1 && time < END ->
       time++;
       command[0] = (command[0] -> command[0] - 1 : 0);
       command[1] = (command[1] -> command[1] - 1 : 0)
     }
  od
}
