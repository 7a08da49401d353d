// How FT.DROPINDEX with DD deletes the keys: in a transaction all at once, otherwise in steps,
// which the client's node sends to each partition. Clients can't send the longer forms.
//
//     FT.DROPINDEX name DD               answers the real name, the id and the present revision
//     FT.DROPINDEX name DD id revision   deletes some keys from before then; 1: more may be left
//     FT.DROPINDEX name "" id            drops the index, in all partitions together
//
// The id keeps the steps from another index that has got the name meanwhile, as by SWAPDB. The
// revision keeps writers from outrunning them.
#pragma once

#include "search/commands/call.h"

namespace holdfast::search {

// The index that any of these forms means. Checks the arguments and the rights.
const Index& FindDropped(const Call& call);
void DeleteAllKeys(Call& call);
void RunDeletionStep(Call& call);

// A Command::send.
bool SendDrop(engine::Client* client, const engine::Command& command, engine::Args args);

}  // namespace holdfast::search
