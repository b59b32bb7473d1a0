/* Two nodes and a voting arbiter A, which may be replaced by B in two steps: A, then A and B, then B.

   Lineages are only ever compared, so the state holds their ranks, as even numbers. A new lineage can then be put
   below, at or above any lineage of the other node. At most LINEAGES different ones exist at a time. */

#define N 2
#include "node.pml"

#ifndef LINEAGES
#define LINEAGES 3     /* at most 4 */
#endif
#define L (2 + long_lease)   /* ticks of a lease */
#define A 1            /* sets of arbiters; arbiter a is the bit 1 << a */
#define B 2

/* On a node's disk. */
byte arbiters[2] = A;  /* the arbiters in its configuration; alone, it needs all of them */
byte lineage[2];       /* the lineage of its configuration */
byte trusted[2];       /* the highest lineage that was a majority's, that all its arbiters confirmed, or that it adopted */
byte majority;         /* the last lineage of a majority; both nodes have promised that epoch */
byte ahead;            /* 1 + the node that alone has the last entry of a common lineage */
byte newer;            /* 1 + the node whose table has the higher serial for n1; 0 if the serials are equal */

/* In a node's memory. */
bit  view[2] = 1;      /* the other node is in its view */
bit  opened[2];        /* it has opened a lineage in its present view */
bit  settled[2];       /* it regards the other node as off */
byte grant[2];         /* ticks for which it has the grant of all its arbiters */
byte waited[2];        /* 1 + ticks since it began to wait for the other node to self-fence */
byte gap[2];           /* ticks without quorum while the other node is settled, up to L */
byte foreign[2];       /* the arbiters whose next token will not show that nobody else had the grant */

/* While a node's disk is bad, the variables above are only in its memory, and a crash brings back these. One disk is bad at a time. */
byte bad;              /* 1 + that node */
byte kept_lineage, kept_trusted, kept_table, kept_armed;
byte kept_newer;       /* what `newer` is after that crash */
bit  has_met;          /* that node has met the other one since, so it names no lineage above kept_trusted */
#define STORES(i) (bad != (i) + 1)
#define CAPPED(i) (!STORES(i) && has_met)

/* At an arbiter. */
byte holder[2];        /* 1 + the last holder */
byte lease[2];         /* ticks until the lease expires */
byte record[2];        /* the recorded lineage */

hidden byte fenced;
hidden int used;

#define TOGETHER (view[0] && view[1] && ACTIVE(0) && ACTIVE(1))
#define ALONE(i) (ACTIVE(i) && grant[i])
#define NEEDS(i, a) (arbiters[i] & (1 << (a)))
#define HAS_CONFIRMED(a, i) (holder[a] == (i) + 1 && record[a] == lineage[i])
#define ALL_CONFIRMED(i) ((!NEEDS(i, 0) || HAS_CONFIRMED(0, i)) && (!NEEDS(i, 1) || HAS_CONFIRMED(1, i)))
#define ANY_CONFIRMED(i) ((NEEDS(i, 0) && HAS_CONFIRMED(0, i)) || (NEEDS(i, 1) && HAS_CONFIRMED(1, i)))
/* A lone node may loosen its promise or end a change of arbiter, because the other node can no longer get a grant. */
#define EXCLUDES_OTHER(i) (!view[i] && (opened[i] || no_present_view) && (no_confirmation || ALL_CONFIRMED(i)))
#define RECORDED ((STORES(0) || no_stored_statement) && ((TOGETHER && !newer && (STORES(1) || no_stored_record)) || EXCLUDES_OTHER(0)))

/* The lineage that ACQUIRE presents, and whether a node that is refused as stale may ask again with the record's lineage. */
#define PRESENTED(i) (CAPPED(i) -> kept_trusted : (no_trusted || (!no_minimum && lineage[i] < trusted[i]) -> lineage[i] : trusted[i]))
#define MAY_RETRY(i, a) \
  (!no_retry && !CAPPED(i) && (no_retry_holder || holder[a] == (i) + 1) && (no_retry_bound || record[a] <= lineage[i]))
#define ADMITS(a, i) (PRESENTED(i) >= record[a] || MAY_RETRY(i, a))
#define ADMITTED(i) ((!NEEDS(i, 0) || ADMITS(0, i)) && (!NEEDS(i, 1) || ADMITS(1, i)))
#define AVAILABLE(a, i) (!lease[a] || holder[a] == (i) + 1)
/* During a change, a node presents a lineage to the coming arbiter only after the leaving one has accepted it from this node. */
#define IN_TURN(i, a, number) ((a) == 0 || !NEEDS(i, 0) || (holder[0] == (i) + 1 && record[0] >= (number)))
#define MAY_ACQUIRE(i, a) (ADMITS(a, i) && AVAILABLE(a, i) && (no_acquire_in_turn || IN_TURN(i, a, PRESENTED(i))))
/* RENEW of a lease that has not expired presents the node's own lineage. */
#define MAY_RAISE(i, a) \
  (!CAPPED(i) && (STORES(i) || kept_lineage == lineage[i]) && NEEDS(i, a) && lease[a] && holder[a] == (i) + 1 && lineage[i] > record[a] && (no_renew_in_turn || IN_TURN(i, a, lineage[i])))
#define TOKENS_SHOW_NOBODY(i) (no_every_token -> (arbiters[i] & ~foreign[i]) != 0 : !(arbiters[i] & foreign[i]))
#define STAYS_SETTLED(i) (no_unsettle || (!no_short_gap && gap[i] < L) || (!no_token_check && TOKENS_SHOW_NOBODY(i)))

#define IN_USE \
  ((1 << lineage[0]) | (1 << lineage[1]) | (1 << trusted[0]) | (1 << trusted[1]) | (1 << record[0]) | (1 << record[1]) | (1 << majority) | \
   (bad -> (1 << kept_lineage) | (1 << kept_trusted) : 0))
#define HAS_ROOM (IN_USE < (1 << 2 * (LINEAGES - 1)))

/* Replace each lineage by twice its rank. */
inline rerank() {
  used = IN_USE;
  c_code {
    uchar *all[] = { &now.lineage[0], &now.lineage[1], &now.trusted[0], &now.trusted[1], &now.record[0], &now.record[1], &now.majority,
                     &now.kept_lineage, &now.kept_trusted };
    for (int n = 0; n < 9; n++) *all[n] = 2 * __builtin_popcount(used & ((1 << *all[n]) - 1));
  }
}

inline unsettle(i) { settled[i] = 0; gap[i] = 0; foreign[i] = 0 }
inline change_view(i, together) { view[i] = together; grant[i] = 0; waited[i] = 0; opened[i] = 0; unsettle(i) }
inline crash(i) {
  power_off(i); change_view(i, 0);
  if
  :: !STORES(i) ->
     lineage[i] = kept_lineage; trusted[i] = kept_trusted; table[i] = kept_table; newer = kept_newer; has_met = 0;
     armed = (i == 0 -> kept_armed : armed); rerank()
  :: else
  fi
}
inline break_disk(i) {
  bad = i + 1; kept_lineage = lineage[i]; kept_trusted = trusted[i]; kept_table = table[i]; kept_newer = newer;
  kept_armed = (i == 0 -> armed : 0); printf("the disk of n%d fails\n", i + 1)
}
inline catch_up() {
  bad = 0; has_met = 0; kept_lineage = 0; kept_trusted = 0; kept_table = 0; kept_armed = 0; kept_newer = 0; rerank();
  printf("the bad disk catches up\n")
}
inline lose_other(i) { view[i] = 0; printf("n%d has lost the other node\n", i + 1) }
inline settle(i) { settled[i] = 1; waited[i] = 0; printf("n%d regards the other node as off\n", i + 1) }
inline fence(i) { printf("n%d fences the other node\n", i + 1); crash(1 - i); settle(i) }
inline end_grant(i) { grant[i] = 0; if :: !no_wait_restart -> waited[i] = 0 :: else fi }

inline tick() {
  printf("-- tick\n"); tick_overlap();
  for (k : 0 .. 1) {
    if :: lease[k] -> lease[k]-- :: else fi;
    if
    :: k == 0 && paused && clock_pauses
    :: else ->
       if :: waited[k] && waited[k] <= T(k) -> waited[k]++ :: else fi;   /* Only n2 can have to wait for LONG. */
       if
       :: grant[k] > 1 -> grant[k]--
       :: grant[k] == 1 -> end_grant(k)
       :: !grant[k] && settled[k] && gap[k] < L -> gap[k]++
       :: else
       fi
    fi;
    tick_node(k)
  }
  skip
}

/* Arbiter a decides an ACQUIRE of node i, and the second one after a refusal as stale. It clears `ok` if it refuses. */
inline acquire(i, a) {
  if
  :: MAY_ACQUIRE(i, a) ->
     if :: settled[1 - i] && !(no_own_token && holder[a] == i + 1) -> foreign[1 - i] = foreign[1 - i] | (1 << a) :: else fi;
     if
     :: PRESENTED(i) > record[a] -> record[a] = PRESENTED(i)
     :: PRESENTED(i) < record[a] && no_retry_one_arbiter -> trusted[i] = record[a]
     :: else
     fi;
     holder[a] = i + 1; lease[a] = L; printf("arbiter %c grants to n%d\n", 'A' + a, i + 1); rerank()
  :: else -> ok = 0
  fi
}

/* Node i asks all its arbiters and gets their answers. For the timers, an answered RENEW is the same step. */
inline obtain_grant(i) {
  ok = 1;
  for (m : 0 .. 1) { if :: NEEDS(i, m) -> acquire(i, m) :: else fi }
  if
  :: ok ->
     printf("n%d has the grant\n", i + 1);
     if :: !STAYS_SETTLED(i) -> settled[i] = 0 :: else fi;
     gap[i] = 0; foreign[i] = 0; grant[i] = L; fresh[i] = (no_same_freshness -> L : F); overdue[i] = 0;
     if :: !waited[i] && !settled[i] -> waited[i] = 1 :: else fi
  :: else
  fi
}

inline raise_record(i, a) {
  record[a] = lineage[i]; lease[a] = L; rerank();
  printf("arbiter %c records the lineage of n%d by a RENEW\n", 'A' + a, i + 1)
}

inline release_grant(i) {
  for (k : 0 .. 1) { if :: holder[k] == i + 1 -> lease[k] = 0; holder[k] = (no_holder_after_release -> 0 : i + 1) :: else fi }
  end_grant(i); printf("n%d releases its grant\n", i + 1)
}

inline leave_cleanly(i) {
  printf("n%d leaves cleanly\n", i + 1); crash(i); lose_other(1 - i); settle(1 - i);
  foreign[1 - i] = (no_own_token -> 0 : (holder[0] == 2 - i -> 0 : A) | (holder[1] == 2 - i -> 0 : B))
}

inline open_lineage(i, number) {
  lineage[i] = number; opened[i] = 1; ahead = 0; rerank();
  printf("n%d opens a lineage; the nodes now have %d and %d\n", i + 1, lineage[0], lineage[1])
}

inline write_alone(i, set) {
  if :: set & ~arbiters[i] -> end_grant(i) :: else fi;
  arbiters[i] = set; printf("n%d alone changes its arbiters to %d\n", i + 1, set)
}

inline write_together(reached, set) {
  for (k : 0 .. 1) { if :: reached & (1 << k) -> arbiters[k] = set :: else fi }
  ahead = reached % 3; printf("the change to arbiters %d reaches nodes %d\n", set, reached)
}

inline merge_tables() {
  if :: bad == 1 && newer == 1 -> kept_newer = (table[0] == kept_table -> 0 : 2) :: else fi;
  if :: newer -> table[2 - newer] = table[newer - 1]; newer = 0; printf("both tables have promise %d\n", table[0]) :: else fi
}

/* The other node stores the state of node w, which has won the merge: its configuration and the merged table.
   It now knows all that w has done, so it trusts w's lineage. From then on it can take over from w, even if the meeting breaks off. */
inline adopt(w) {
  if :: no_serial -> table[1 - w] = table[w]; newer = 0 :: else fi;
  if :: newer == w + 1 && !no_table_before_trust -> merge_tables() :: else fi;
  ok = no_stored_trust || (STORES(1 - w) && (STORES(w) || kept_lineage == lineage[w]));   /* Both disks have the lineage. */
  if
  :: ok && !no_adopted_trust -> trusted[1 - w] = lineage[w]
  :: !ok && trusted[w] > trusted[1 - w] -> trusted[1 - w] = trusted[w]
  :: else
  fi;
  arbiters[1 - w] = arbiters[w]; lineage[1 - w] = lineage[w]; ahead = 0; rerank();
  printf("n%d stores the configuration of n%d\n", 2 - w, w + 1);
  locked_out = liveness && STORES(1 - w) && (ok || trusted[w] == lineage[w]) && !ADMITTED(1 - w); assert(!locked_out)
}

/* Both nodes get a new view. If `together` is 0, the meeting breaks off and each is alone again. */
inline meet(together) {
  printf("the nodes meet; they stay together: %d\n", together);
  has_met = bad && !no_ceiling;
  ok = (TWO_RUN && !no_hear -> settled[1] + 2 * settled[0] : 0);
  for (k : 0 .. 1) {
    change_view(k, together);
    if :: ok & (1 << k) -> printf("n%d hears that it was regarded as off\n", k + 1); crash(k) :: else fi
  }
  skip
}

/* Both nodes store the majority's lineage. It is above all others, which therefore need not be told apart any more. */
inline begin_common_lineage() {
  majority = 2 * no_majority_trust;
  for (k : 0 .. 1) { lineage[k] = majority; trusted[k] = 0; record[k] = 0 }
  skip
}

/* Only node i stores the majority's lineage before the meeting breaks off. */
inline begin_common_lineage_on(i) {
  majority = 2 * LINEAGES; lineage[i] = majority; trusted[i] = majority; rerank();
  printf("only n%d stores the majority's lineage\n", i + 1)
}

/* What node i does in one tick when nothing is lost except the heartbeats. */
inline serve(i) {
  if :: view[i] -> lose_other(i) :: else fi;
  obtain_grant(i);
  for (m : 0 .. 1) { if :: MAY_RAISE(i, m) -> raise_record(i, m) :: else fi }
  if
  :: grant[i] && !settled[i] && fencing -> fence(i); fenced = 1
  :: grant[i] && !settled[i] && !fencing && SELF_FENCED(i, 1 - i, waited[i] - 1) -> settle(i)
  :: else
  fi;
  if :: grant[i] && settled[i] && !service[i] -> start(i) :: else fi
}

/* All liveness checks end in this one state, so that they add nothing to the search. */
inline clear() {
  for (k : 0 .. 1) {
    crash(k); table[k] = 0; arbiters[k] = 0; lineage[k] = 0; trusted[k] = 0; holder[k] = 0; lease[k] = 0; record[k] = 0
  }
  majority = 0; ahead = 0; newer = 0; armed = 0; catch_up()
}

#define ANNOUNCE(p) \
  :: d_step { MAY_ANNOUNCE(p) && (STORES(0) || no_stored_statement) -> table[0] = p; newer = (newer == 2 -> 0 : 1); \
       kept_newer = (bad == 2 -> 1 : kept_newer); printf("n1 stores promise %d with its next serial\n", p) } \
  :: d_step { no_own_disk_first && MAY_ANNOUNCE(p) && TOGETHER && !newer -> \
       table[1] = p; newer = 2; printf("n1 sends promise %d and crashes before it has stored it\n", p); crash(0) }

#define CHANGE_TOGETHER(from, to) \
  :: d_step { move && TOGETHER && !ahead && arbiters[0] == (from) -> write_together(3, to) } \
  :: d_step { move && TOGETHER && !ahead && arbiters[0] == (from) -> write_together(1, to) } \
  :: d_step { move && TOGETHER && !ahead && arbiters[0] == (from) -> write_together(2, to) }

/* An even number equals a lineage in use. An odd number is a new one, just above a lineage in use. */
#define OPEN(i, number) \
  :: d_step { (promises || move) && ALONE(i) && (settled[i] || no_settled_first) && !opened[i] && STORES(i) && \
       number > lineage[i] && number > majority && (number % 2 -> HAS_ROOM && (IN_USE >> (number - 1)) : IN_USE >> number) -> \
       open_lineage(i, number) }

#define ARBITER(i, a) \
  :: d_step { ACTIVE(i) && NEEDS(i, a) -> acquire(i, a) }   /* The answer is lost, or the node is not alone. */ \
  :: d_step { ACTIVE(i) && MAY_RAISE(i, a) -> raise_record(i, a) }

/* The higher (lineage, index) wins the configuration. Of two lone lineages with the same number, either may win. */
#define WINS(w) (ACTIVE(0) && ACTIVE(1) && (lineage[w] > lineage[1 - w] || (lineage[w] == lineage[1 - w] && ahead != 2 - w)))
#define MEETINGS(w) \
  :: d_step { bad && WINS(w) -> meet(1); adopt(w); merge_tables() }   /* No lineage begins. */ \
  :: d_step { !bad && WINS(w) -> meet(1); adopt(w); if :: !no_table_first -> merge_tables() :: else fi; begin_common_lineage() } \
  :: d_step { interruptions && WINS(w) -> meet(0); adopt(w) } \
  :: d_step { interruptions && !bad && WINS(w) && HAS_ROOM -> meet(0); adopt(w); merge_tables(); begin_common_lineage_on(0) } \
  :: d_step { interruptions && !bad && WINS(w) && HAS_ROOM -> meet(0); adopt(w); merge_tables(); begin_common_lineage_on(1) }

#define NODE(i) STEPS_OF_ANY_NODE(i) ARBITER(i, 0) ARBITER(i, 1) MEETINGS(i) \
  OPEN(i, 1) OPEN(i, 2) OPEN(i, 3) OPEN(i, 4) OPEN(i, 5) OPEN(i, 6) \
  :: d_step { disks && !bad && ACTIVE(i) -> break_disk(i) } \
  :: d_step { ACTIVE(i) && view[i] -> lose_other(i) } \
  :: d_step { ACTIVE(0) && ACTIVE(1) && view[i] && (view[1 - i] || no_deaf) && fresh[i] < F -> \
       fresh[i] = F; overdue[i] = 0; printf("n%d is renewed by the other node\n", i + 1) } \
  :: d_step { ACTIVE(i) && !view[i] -> obtain_grant(i) } \
  :: d_step { ACTIVE(i) && trusted[i] < lineage[i] && (no_all_confirm -> ANY_CONFIRMED(i) : ALL_CONFIRMED(i)) -> \
       trusted[i] = lineage[i]; rerank(); printf("n%d stores its lineage as trusted\n", i + 1) } \
  :: d_step { release && ACTIVE(i) && (!service[i] || no_idle_release) -> release_grant(i) } \
  :: d_step { leave && TOGETHER && !service[i] -> leave_cleanly(i) } \
  :: d_step { ALONE(i) && !settled[i] && SELF_FENCED(i, 1 - i, waited[i] - 1) -> settle(i) } \
  :: d_step { ALONE(i) && !settled[i] && fencing -> fence(i) } \
  :: d_step { ACTIVE(i) && !service[i] && fresh[i] && ((TOGETHER && !service[1 - i]) || (grant[i] && settled[i])) -> start(i) } \
  :: d_step { move && ALONE(i) && opened[i] && arbiters[i] == A -> write_alone(i, A | B) } \
  :: d_step { move && ALONE(i) && opened[i] && arbiters[i] == (A | B) && EXCLUDES_OTHER(i) -> write_alone(i, B) }

/* The other node stays off, and node i reaches its arbiters. The failover takes one lease and T, and no longer.
   If node i is reset meanwhile, it boots at once. With a bad disk it would then be like a node that was absent. */
#define CHECK_FAILOVER(i) \
  :: d_step { liveness && ACTIVE(i) && !up[1 - i] && ADMITTED(i) && (STORES(i) || !service[i]) && (fencing || PROMISE(i, 1 - i) != NONE) -> \
       for (round : 1 .. L + T(PROMISE(i, 1 - i)) - hurry) { up[i] = 1; serve(i); tick() } \
       up[i] = 1; serve(i); no_failover = service[i] != RUNNING; assert(!no_failover); clear() }; break

/* After a clean leave, or an outage of the arbiter in which nobody else had the grant, node i goes on without a wait or a fencing. */
#define CHECK_NO_WAIT(i) \
  :: d_step { liveness && ACTIVE(i) && settled[i] && !grant[i] && (gap[i] < L || !foreign[i]) -> \
       obtain_grant(i); needless_wait = !settled[i]; assert(!needless_wait); clear() }; break

/* The arbiters always admit one of the nodes, and they admit each node that has the majority's lineage while they know no newer one. */
#define IS_CURRENT(i) (lineage[i] == majority && record[0] <= majority && record[1] <= majority)
#define LOCKED_OUT ((!has_met && !ADMITTED(0) && !ADMITTED(1)) || (IS_CURRENT(0) && !ADMITTED(0)) || (IS_CURRENT(1) && !ADMITTED(1)))

active proctype cluster() {
  read_case();
  do
  :: d_step { liveness && LOCKED_OUT -> locked_out = 1; assert(!locked_out) }
  NODE(0) NODE(1) STEPS_OF_N1
  ANNOUNCE(SHORT) ANNOUNCE(LONG) ANNOUNCE(NONE)
  CHANGE_TOGETHER(A, A | B) CHANGE_TOGETHER(A | B, B)
  :: d_step { bad -> catch_up() }
  :: d_step { paused != 2 -> tick() }
  :: d_step { TOGETHER && newer -> merge_tables() }
  :: d_step { interruptions && ACTIVE(0) && ACTIVE(1) -> meet(0) }
  :: d_step { interruptions && ACTIVE(0) && ACTIVE(1) -> meet(0); merge_tables() }
  CHECK_FAILOVER(0)
  CHECK_FAILOVER(1)
  CHECK_NO_WAIT(0)
  CHECK_NO_WAIT(1)
  /* The heartbeats stay cut, everything else works, and a fenced node boots again: the fencing must stop. */
  :: d_step { liveness && fencing && !paused ->
       for (round : 1 .. 10) {
         if :: round == 7 -> fenced = 0 :: else fi;
         if :: up[0] -> serve(0) :: else -> up[0] = 1 fi;
         if :: up[1] -> serve(1) :: else -> up[1] = 1 fi;
         tick()
       }
       endless_fencing = fenced; assert(!endless_fencing); clear() }; break
  od
}
