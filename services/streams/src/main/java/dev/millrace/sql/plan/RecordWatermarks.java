package dev.millrace.sql.plan;

import org.apache.flink.api.common.eventtime.TimestampAssigner;
import org.apache.flink.api.common.eventtime.TimestampAssignerSupplier;
import org.apache.flink.api.common.eventtime.WatermarkAlignmentParams;
import org.apache.flink.api.common.eventtime.WatermarkGenerator;
import org.apache.flink.api.common.eventtime.WatermarkGeneratorSupplier;
import org.apache.flink.api.common.eventtime.WatermarkOutput;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;

/**
 * Emits a partition's periodic watermark only after a record. Flink treats any watermark as
 * activity, so a repeated one would wake a partition that {@link TopicReader} has marked as idle.
 */
record RecordWatermarks<T>(WatermarkStrategy<T> base) implements WatermarkStrategy<T> {
  @Override
  public WatermarkGenerator<T> createWatermarkGenerator(
      WatermarkGeneratorSupplier.Context context) {
    WatermarkGenerator<T> generator = base.createWatermarkGenerator(context);
    return new WatermarkGenerator<>() {
      private boolean hasNewRecords;

      @Override
      public void onEvent(T row, long timestamp, WatermarkOutput output) {
        hasNewRecords = true;
        generator.onEvent(row, timestamp, output);
      }

      @Override
      public void onPeriodicEmit(WatermarkOutput output) {
        if (hasNewRecords) {
          hasNewRecords = false;
          generator.onPeriodicEmit(output);
        }
      }
    };
  }

  @Override
  public TimestampAssigner<T> createTimestampAssigner(TimestampAssignerSupplier.Context context) {
    return base.createTimestampAssigner(context);
  }

  @Override
  public WatermarkAlignmentParams getAlignmentParameters() {
    return base.getAlignmentParameters();
  }
}
