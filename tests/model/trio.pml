/* Three nodes that decide by majority. At most one view has a majority. The others can do nothing and are left out. */

#define N 3
#include "node.pml"

byte formed = 7;       /* the nodes with which the last majority formed its view */
byte members = 7;      /* those of them that are still in it */
byte serial[3];        /* the rank of the serial that each node's table has for n1 */
byte waited;           /* ticks since that view was agreed */
byte settled[3];       /* the nodes that this one regards as off */
byte marked;           /* the nodes that have on disk that this boot of n1 was regarded as off */
bit  migrating;        /* n2 is sending the service to this boot of n1 */
byte ordered;          /* 0, or 1 + the ticks since n1 was ordered to reset. To obey is a crash, and may never happen. */
byte silent[3];        /* ticks since each node last heard n1 in a common view, or since it booted */
hidden byte rank[3], heard;

#define MEMBER(i) ((members & (1 << (i))) && ACTIVE(i))
#define ALL_ACTIVE(s) ((!((s) & 1) || ACTIVE(0)) && (!((s) & 2) || ACTIVE(1)) && (!((s) & 4) || ACTIVE(2)))
#define INTACT (members == formed && ALL_ACTIVE(formed))
#define ABSENT (formed == 6 -> 0 : (formed == 5 -> 1 : 2))
#define DC (formed == 6 -> 1 : 0)
#define ACKNOWLEDGES(i) (MEMBER(i) && (no_latest -> table[i] == table[0] : serial[i] == serial[0]))
#define RECORDED (MEMBER(0) && (ACKNOWLEDGES(1) || ACKNOWLEDGES(2)))
#define NOBODY_LOST (formed == 7 || settled[DC] == 7 - formed)
#define SERVED ((formed & 1) && service[0] || (formed & 2) && service[1] || (formed & 4) && service[2])

inline crash(i) {
  power_off(i); settled[i] = 0; silent[i] = 0; members = members & ~(1 << i);
  migrating = migrating && i == 2; ordered = (i == 0 -> 0 : ordered);
  marked = (i == 0 -> 0 : marked & ~(no_mark_on_disk << i))
}

inline tick() {
  printf("-- tick\n"); tick_overlap();
  if :: formed != 7 && waited < T(formed == 6) -> waited++ :: else fi;   /* Only n1 can have promised LONG. */
  if :: ordered && ordered <= T(LONG) -> ordered++ :: else fi;
  for (k : 1 .. 2) { if :: silence && up[k] && silent[k] < T(LONG) -> silent[k]++ :: else fi }
  for (k : 0 .. 2) { tick_node(k) }
  skip
}

inline rerank() {
  for (k : 0 .. 2) { rank[k] = (serial[0] < serial[k]) + (serial[1] < serial[k]) + (serial[2] < serial[k]) }
  for (k : 0 .. 2) { serial[k] = rank[k] }
  skip
}

/* Each node of the set s stores the entry with the highest serial among them. */
inline merge_tables(s) {
  for (k : 0 .. 2) {
    for (m : 0 .. 2) {
      if :: (s & (1 << k)) && (s & (1 << m)) && serial[m] > serial[k] -> serial[k] = serial[m]; table[k] = table[m] :: else fi
    }
  }
  rerank(); printf("nodes %d merge their tables\n", s)
}

/* The nodes of the set s form a view. Its state comes from a member of the last majority, which has the highest lineage. */
inline form_view(s) {
  merge_tables(s);
  m = 3;
  for (k : 0 .. 2) { if :: (s & formed & (1 << k)) && (m == 3 || (settled[k] && !settled[m % 3])) -> m = k :: else fi }
  printf("view of nodes %d, with the state of n%d\n", s, m + 1);
  heard = (marked >> m) & 1; marked = (heard && !(s & 1) -> marked | s : marked & ~s);
  ok = settled[m]; formed = s; members = s; waited = 0;
  for (k : 0 .. 2) { if :: s & (1 << k) -> settled[k] = ok & ~s :: else fi }
  if :: service[0] && !no_hear && (s & 1) && heard -> printf("n1 hears that it was regarded as off\n"); crash(0) :: else fi
}

inline settle() {
  for (k : 0 .. 2) { if :: formed & (1 << k) -> settled[k] = 7 - formed :: else fi }
  if :: formed == 6 && up[0] && clock_pauses -> marked = 6 :: else fi;
  printf("n%d is regarded as off\n", ABSENT + 1)
}

/* All liveness checks end in this one state, so that they add nothing to the search. */
inline clear() { for (k : 0 .. 2) { crash(k); table[k] = 0; serial[k] = 0 } formed = 0; waited = 0; armed = 0 }

#define ANNOUNCE(p) \
  :: d_step { MAY_ANNOUNCE(p) -> table[0] = p; serial[0] = 3; rerank(); printf("n1 stores promise %d with its next serial\n", p) }

#define NODE(i) STEPS_OF_ANY_NODE(i) \
  :: d_step { ACTIVE(i) && (MEMBER(i) || no_deaf) && (MEMBER((i + 1) % 3) || MEMBER((i + 2) % 3)) && fresh[i] < F && (i || !silence) -> \
       fresh[i] = F; overdue[i] = 0; printf("n%d is renewed\n", i + 1) } \
  :: d_step { MEMBER(0) && MEMBER(i) && serial[i] < serial[0] -> merge_tables((1 | (1 << i))) } \
  :: d_step { INTACT && MEMBER(i) && fresh[i] && NOBODY_LOST && !SERVED -> start(i) }

/* With "silence", it matters which node renews n1. */
#define HEAR(i) :: d_step { silence && MEMBER(0) && MEMBER(i) -> fresh[0] = F; overdue[0] = 0; silent[i] = 0; printf("n%d renews n1\n", i + 1) }

#define VIEW(s) :: d_step { ALL_ACTIVE(s) -> form_view(s) }

/* Node x is cut off or off, and the table of neither i nor j says that it promises nothing. The failover takes T, and no longer. */
#define CHECK_FAILOVER(s, i, j, x) \
  :: d_step { liveness && ALL_ACTIVE(s) && PROMISE(i, x) != NONE && PROMISE(j, x) != NONE -> form_view(s); \
       for (round : 1 .. T(PROMISE(i, x)) - hurry) { fresh[i] = F; fresh[j] = F; overdue[i] = 0; overdue[j] = 0; tick() } \
       if :: SELF_FENCED(DC, ABSENT, waited) -> settle() :: else fi; \
       if :: INTACT && NOBODY_LOST && !SERVED -> start(i) :: else fi; \
       no_failover = !SERVED; assert(!no_failover); clear() }; break

active proctype cluster() {
  read_case();
  do
  NODE(0) NODE(1) NODE(2) STEPS_OF_N1
  ANNOUNCE(SHORT) ANNOUNCE(LONG) ANNOUNCE(NONE)
  VIEW(3) VIEW(5) VIEW(6) VIEW(7)
  :: d_step { paused != 2 -> tick() }
  :: d_step { INTACT && !NOBODY_LOST && SELF_FENCED(DC, ABSENT, waited) -> settle() }
  HEAR(1) HEAR(2)
  :: d_step { silence && formed == 6 && INTACT && !NOBODY_LOST && SELF_FENCED(1, 0, silent[1]) &&
       (no_all_silent || SELF_FENCED(1, 0, silent[2])) -> settle() }
  :: d_step { fencing && INTACT && !NOBODY_LOST -> m = ABSENT; printf("n%d is fenced\n", m + 1); crash(m); settle() }
  :: d_step { migration && INTACT && MEMBER(0) && MEMBER(1) && service[1] == RUNNING && !migrating ->
       migrating = 1; silent[1] = (no_migration_ends_silence -> silent[1] : 0);
       announced = !no_bound_target; printf("n2 begins a migration to n1\n") }
  :: d_step { migrating && service[1] == RUNNING ->
       migrating = 0; service[1] = 0; overdue[1] = 0; service[0] = RUNNING; unaware = 1; printf("the service arrives on n1\n") }
  :: d_step { migrating -> migrating = 0; printf("the migration fails\n") }
  :: d_step { ACTIVE(0) && (announced || unaware) && (no_bound_to_end || (MEMBER(0) && !migrating)) ->
       announced = 0; unaware = 0; printf("n1 probes the service\n") }
  :: d_step { orders && INTACT && MEMBER(0) && !ordered -> ordered = 1; printf("n1 is ordered to reset\n") }
  :: d_step { no_end_of_renewals && ordered > T(LONG) && INTACT && MEMBER(1) && fresh[1] && !OTHERS_RUN -> start(1) }
  CHECK_FAILOVER(6, 1, 2, 0)
  CHECK_FAILOVER(5, 0, 2, 1)
  CHECK_FAILOVER(3, 0, 1, 2)
  od
}
