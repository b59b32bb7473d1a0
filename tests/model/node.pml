/* One node with its watchdog and the feeder process. Included by pair.pml and trio.pml.

   Every step is optional and every message may be lost, which covers partitions in any direction and a manager that hangs.
   Only n1 (index 0) changes its promise or is paused. The other nodes always promise SHORT.
   Two environment variables select a case of cases.txt: WITHOUT lists the rules that are removed, WITH what may happen. */

#define F 1            /* ticks for which a renewal is fresh */
#define W 1            /* ticks of the watchdog timeout */
#define SHORT 0        /* promises; the number is also the time allowed for a clean stop */
#define LONG  1
#define NONE  2        /* the node promises nothing, as in maintenance mode */
#define T(p) (F + (p) + W - no_full_wait)
#define ORDERED 1      /* a start is decided, but the feeder does not know of it */
#define RUNNING 2

c_decl {
\#include <stdlib.h>
\#include <string.h>
\#define LISTED(list, word) (getenv(list) && strstr(getenv(list), " " word " "))
\#define WITHOUT(word) LISTED("WITHOUT", word)
\#define WITH(word) LISTED("WITH", word)
}
/* Rules that a case removes. cases.txt explains each. */
hidden byte no_feed_limit, no_same_freshness, no_mark, no_deaf, no_own_promise, no_never, no_full_wait, no_arm, no_arm_at_boot;
hidden byte no_acknowledgement, no_latest, no_wake_check, no_hear, no_mark_on_disk, no_serial, no_own_disk_first, no_table_first;
hidden byte no_confirmation, no_present_view, no_settled_first, no_trusted, no_minimum, no_majority_trust, no_all_confirm;
hidden byte no_retry, no_retry_holder, no_retry_bound, no_retry_one_arbiter, no_adopted_trust, no_table_before_trust;
hidden byte no_holder_after_release, no_acquire_in_turn, no_renew_in_turn;
hidden byte no_unsettle, no_every_token, no_own_token, no_wait_restart, no_short_gap, no_token_check, no_idle_release;
hidden byte no_bound_target, no_bound_to_end, no_end_of_renewals, no_all_silent, no_migration_ends_silence, no_arm_when_fresh;
hidden byte no_stored_record, no_stored_statement, no_stored_trust, no_ceiling;
/* What may happen in a case, and what is checked besides "no two owners". */
hidden byte promises, move, interruptions, fencing, leave, release, long_lease, watchdog_pauses, clock_pauses;
hidden byte bounded, liveness, no_self_fencing, hurry, migration, orders, silence, disks;
/* The violations. Each has a variable so that Spin's output names it. */
hidden byte two_owners, overlap_too_long, no_failover, endless_fencing, locked_out, needless_wait;
hidden byte k, m, round, ok;

bit  up[N] = 1;
byte service[N];       /* 0, ORDERED or RUNNING */
byte fresh[N];         /* ticks for which the last renewal is still fresh */
byte overdue[N];       /* ticks since then, while the service runs */
byte table[N];         /* n1's promise in the table on this node's disk */
byte armed;            /* the promise that n1's feeder enforces; on n1's disk */
byte paused;           /* 1: n1 is paused; 2: it has resumed, and its feeder has not run yet */
bit  announced;        /* the log tells n1 that a live migration may bring the service */
bit  unaware;          /* the service has arrived on n1, and no action there has shown it yet */
byte overlap;          /* ticks for which two owners have been running */

#define ARMED(i) ((i) == 0 -> armed : SHORT)
#define BOUND(i) ((i) == 0 -> announced || (service[0] == RUNNING && !unaware) : service[i] == RUNNING)
#define ACTIVE(i) (up[i] && ((i) != 0 || !paused))
#define OTHERS_RUN (service[1] == RUNNING || (N == 3 && service[N - 1] == RUNNING))
#define TWO_RUN ((service[0] == RUNNING && paused != 1 && OTHERS_RUN) || (N == 3 && service[1] == RUNNING && service[N - 1] == RUNNING))
/* The promise of node x as node i knows it, and whether x has self-fenced after i has waited w ticks. */
#define PROMISE(i, x) ((x) == 0 -> table[i] : SHORT)
#define SELF_FENCED(i, x, w) (!no_self_fencing && (PROMISE(i, x) == NONE -> no_never : (w) >= T(PROMISE(i, x))))
/* n1 may announce a promise only if its feeder enforces at least that. */
#define MAY_ANNOUNCE(p) (promises && ACTIVE(0) && (p) != table[0] && !(disks && (p) == LONG) && (no_arm || armed <= (p)))

inline read_case() {
  c_code {
    no_feed_limit = WITHOUT("feed-limit"); no_same_freshness = WITHOUT("same-freshness"); no_mark = WITHOUT("mark");
    no_deaf = WITHOUT("deaf"); no_own_promise = WITHOUT("own-promise"); no_never = WITHOUT("never"); no_full_wait = WITHOUT("full-wait");
    no_arm = WITHOUT("arm"); no_arm_at_boot = WITHOUT("arm-at-boot"); no_acknowledgement = WITHOUT("acknowledgement");
    no_latest = WITHOUT("latest"); no_wake_check = WITHOUT("wake-check"); no_hear = WITHOUT("hear");
    no_mark_on_disk = WITHOUT("mark-on-disk"); no_serial = WITHOUT("serial"); no_own_disk_first = WITHOUT("own-disk-first");
    no_table_first = WITHOUT("table-first"); no_confirmation = WITHOUT("confirmation"); no_present_view = WITHOUT("present-view");
    no_settled_first = WITHOUT("settled-first"); no_trusted = WITHOUT("trusted"); no_minimum = WITHOUT("minimum");
    no_majority_trust = WITHOUT("majority-trust"); no_all_confirm = WITHOUT("all-confirm");
    no_acquire_in_turn = WITHOUT("acquire-in-turn"); no_renew_in_turn = WITHOUT("renew-in-turn");
    no_retry = WITHOUT("retry"); no_retry_holder = WITHOUT("retry-holder"); no_retry_bound = WITHOUT("retry-bound");
    no_retry_one_arbiter = WITHOUT("retry-one-arbiter"); no_unsettle = WITHOUT("unsettle");
    no_every_token = WITHOUT("every-token"); no_own_token = WITHOUT("own-token"); no_wait_restart = WITHOUT("wait-restart");
    no_short_gap = WITHOUT("short-gap"); no_token_check = WITHOUT("token-check"); no_idle_release = WITHOUT("idle-release");
    no_adopted_trust = WITHOUT("adopted-trust"); no_table_before_trust = WITHOUT("table-before-trust");
    no_holder_after_release = WITHOUT("holder-after-release");
    no_bound_target = WITHOUT("bound-target"); no_bound_to_end = WITHOUT("bound-to-end"); no_end_of_renewals = WITHOUT("end-of-renewals");
    no_all_silent = WITHOUT("all-silent"); no_migration_ends_silence = WITHOUT("migration-ends-silence");
    no_arm_when_fresh = WITHOUT("arm-when-fresh");
    no_stored_record = WITHOUT("stored-record"); no_stored_statement = WITHOUT("stored-statement");
    no_stored_trust = WITHOUT("stored-trust"); no_ceiling = WITHOUT("ceiling"); disks = WITH("disks");

    promises = WITH("promises"); move = WITH("move"); interruptions = WITH("interruptions"); fencing = WITH("fencing");
    leave = WITH("leave"); release = WITH("release"); long_lease = WITH("long-lease"); watchdog_pauses = WITH("watchdog-pauses");
    clock_pauses = WITH("clock-pauses"); bounded = WITH("bounded"); liveness = WITH("liveness");
    no_self_fencing = WITH("no-self-fencing"); hurry = WITH("hurry"); migration = WITH("migration"); orders = WITH("orders");
    silence = WITH("silence");
  }
}

inline check_owners() { two_owners = !bounded && TWO_RUN; assert(!two_owners) }

inline power_off(i) {
  up[i] = 0; service[i] = 0; fresh[i] = 0; overdue[i] = 0; overlap = 0;
  if :: i == 0 -> paused = 0; announced = 0; unaware = 0 :: else fi
}

inline start(i) { service[i] = (no_mark -> ORDERED : RUNNING); printf("n%d starts the service\n", i + 1); check_owners() }

inline tick_node(i) {
  if
  :: i == 0 && paused && clock_pauses
  :: else ->
     if
     :: fresh[i] -> fresh[i]--
     :: !fresh[i] && BOUND(i) && ARMED(i) != NONE && !no_feed_limit ->
        if :: overdue[i] < LONG + W -> overdue[i]++ :: else fi;
        if :: overdue[i] >= ARMED(i) + W && ACTIVE(i) -> printf("n%d is reset\n", i + 1); crash(i) :: else fi
     :: else -> overdue[i] = 0
     fi
  fi
}

inline tick_overlap() {
  if :: TWO_RUN -> overlap++ :: else fi;
  overlap_too_long = overlap > (clock_pauses -> T(promises -> LONG : SHORT) : 0); assert(!overlap_too_long)
}

#define STEPS_OF_ANY_NODE(i) \
  :: d_step { up[i] -> printf("n%d loses power\n", i + 1); crash(i) } \
  :: d_step { !up[i] -> up[i] = 1; printf("n%d boots\n", i + 1) } \
  :: d_step { ACTIVE(i) && service[i] && !(i == 0 && unaware) -> \
       service[i] = 0; overdue[i] = (BOUND(i) -> overdue[i] : 0); overlap = 0; printf("n%d has stopped the service\n", i + 1) } \
  :: d_step { ACTIVE(i) && service[i] == ORDERED -> service[i] = RUNNING; printf("n%d executes its start late\n", i + 1); check_owners() }

/* The including file defines RECORDED: a majority of the votes has recorded n1's latest promise. */
#define STEPS_OF_N1 \
  :: d_step { promises && ACTIVE(0) && armed > SHORT && (!silence || fresh[0] || !BOUND(0) || no_arm_when_fresh) -> \
       armed = (disks -> SHORT : armed - 1); printf("n1 arms promise %d\n", armed) } \
  :: d_step { ACTIVE(0) && armed < table[0] && (no_acknowledgement || RECORDED) -> armed = table[0]; printf("n1 loosens to %d\n", armed) } \
  :: d_step { no_own_promise && ACTIVE(1) && table[1] != SHORT -> table[1] = SHORT; printf("n2 writes a promise for n1\n") } \
  :: d_step { no_arm_at_boot && !up[0] -> up[0] = 1; armed = NONE; printf("n1 boots without its watchdog\n") } \
  :: d_step { (watchdog_pauses || clock_pauses) && ACTIVE(0) -> paused = 1; printf("n1 is paused\n") } \
  :: d_step { paused == 1 -> paused = 2; printf("n1 resumes\n"); check_owners() } \
  :: d_step { paused == 2 -> paused = 0; \
       if \
       :: overdue[0] >= armed + W && !no_wake_check -> printf("n1 self-fences\n"); crash(0) \
       :: overdue[0] >= armed + W && no_wake_check -> overdue[0] = 0 \
       :: else \
       fi }
