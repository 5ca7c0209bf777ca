// The bytes as the log of an input spool. Whatever is restored balances, and takes further readings.
#include <array>
#include <cstdint>
#include <cstdlib>

#include "core/platform/temp_folder.h"
#include "runtime/readings/reading_feed.h"
#include "runtime/sinks/spool.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const TempFolder folder = TempFolder::make("inputs").value();
  const std::string path = folder.path() + "/spool";
  const answers::Event row{.line = {reinterpret_cast<const char*>(data), size}};
  if (!answers::Spool::open(path, "", answers::Spool::Use::kInput).value().commit({}, std::array{&row})) std::abort();

  SignalSection signal;
  signal.length = signal.hop = 2;
  signal.fields = 1;
  const InputTemplate model{.values = std::make_shared<const std::vector<Tensor>>(1), .signal = signal};
  const series::ReadingSource source{.kind = series::ReadingSource::Kind::kListen, .format = {.fields = {"n"}}};
  const auto feed = std::make_shared<ReadingFeed>(fit_source(source, model, {}).value(), model, ReadingFeedOptions(), "");
  feed->open(path, "pumps");
  ReadingBatch batch;
  batch.begin_message(arriving_now("a"));
  batch.add({.values = {1}});
  if (!feed->take(batch, true)) std::abort();
  while (const auto frame = feed->wait({}, CancelToken()))
    if (frame->ticket->claim()) frame->ticket->answered(0);
  const SourceAccount account = feed->counts().account.value_or(SourceAccount());
  if (account.received != account.answered + account.filtered + account.lost) std::abort();
  return 0;
}
