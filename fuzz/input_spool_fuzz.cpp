// The bytes as the file of an input spool, and as its records. Whatever is restored balances, and takes further readings.
#include <cstdint>
#include <cstdlib>

#include "core/platform/temp_folder.h"
#include "runtime/pipeline/log_file.h"
#include "runtime/readings/reading_feed.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const TempFolder folder = TempFolder::make("inputs").value();
  const std::string path = folder.path() + "/spool";
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto content = parse_log_file(bytes);
  if (content && content->entries.size() > size) std::abort();
  if (!LogFile(path + ".log", "").replace(content && !content->is_damaged ? content->entries : bytes)) std::abort();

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
