// Whether transactions on lists are strictly serializable: as if each one that was answered had
// been done at one moment between its start and its end, each one in doubt at some moment behind
// its start or never, each one that failed never. Other than in checker.h this is about all lists
// together.
//
//   History history;
//   ReadHistory(file, "name", &history);
//   TransactionReport report = CheckTransactions(history.transactions);
//
// What transactions read says which ones came before which others (list_order.h), and so do their
// times and connections. There is an order of all of them unless these relations have a cycle.
// After K. Kingsbury and P. Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
// Observations", 2020. This takes little more time than reading the history.
//
// A transaction in doubt happened if one of its appends was read, and then all of it did. An append
// in doubt that nobody read constrains nothing.
//
// Nothing right is rejected. Nothing wrong is accepted either, with one exception: where nobody has
// read a list to its end, and the lengths that appends were answered leave gaps behind the longest
// read, it isn't tried which other appends would fill them.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "history.h"
#include "list_order.h"

namespace holdfast::linear {

struct TransactionReport {
  // What is wrong with single lists, or else some cycles.
  std::vector<TransactionFault> faults;
  size_t transactions = 0;  // without those that failed
  size_t in_doubt = 0;
  size_t lists = 0;

  bool passed() const { return faults.empty(); }
};

// Any thread.
TransactionReport CheckTransactions(const std::vector<Transaction>& history);

}  // namespace holdfast::linear
