// The commands that read a history at the client's own node. Each writes an error, or has its reply
// come later. Loop thread of the client's core.
#pragma once

#include "dispatch/session_context.h"

namespace holdfast::history {

class Readers;

// changes.cc
void Changes(Readers* readers, engine::SessionContext& ctx);
void FeedStart(Readers* readers, engine::SessionContext& ctx);
void FeedStop(engine::SessionContext& ctx);
// On a connection with feeds.
void RevisionBehindFeeds(Readers* readers, engine::SessionContext& ctx);

// past_keys.cc: with REV or ASOF
void PastGetrev(Readers* readers, engine::SessionContext& ctx);
void PastRange(Readers* readers, engine::SessionContext& ctx);

}  // namespace holdfast::history
